image:
  # There is no public image yet. `flagship` works only on nodes that the image was loaded into.
  repository: flagship
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
# For example [{name: my-registry}].
imagePullSecrets: []

# With a single replica, nothing stops the payload if the daemon fails.
replicas: 2

# Namespaces in which payloads run. They must exist. The daemon is granted the role `edit` in each.
namespaces: [default]
# Grant the RBAC permissions for `election.fencing: AdmissionPolicy`.
fencing: false
follow:
  # Grant the RBAC permissions for `spec.follow` in these namespaces. Anyone who can edit a MultiCluster there can then
  # send a Service's traffic to any address (docs/follow.md).
  namespaces: []
# One identity for all fleets whose callsign begins with ./, from the Secret flagship-cluster-tls
# (docs/cluster-identities.md).
cluster:
  # The cluster name in that certificate.
  name: ""
  # The HOST[:PORT] at which other clusters reach this one.
  address: ""
  # Addresses of the other clusters and the witness.
  peers: []
# Restrictions for tenants (docs/tenancy.md).
lockdown:
  # Apply payloads as this ServiceAccount of their namespace, unless they name another. If empty, as the daemon.
  defaultServiceAccount: ""
  # Allow hooks only to these URLs and the paths below them. An empty list allows all URLs, and [none] allows none.
  allowedHookURLs: []
# Additional flags for `flagship run`, such as --allow-cross-namespace or --log-format=json.
extraArgs: []
# Certificates for more fleets, in addition to the Secret flagship-tls: [{secretName: NAME, callsign: FLEET, member: NAME}]
extraFleets: []

# The Service through which other clusters reach the daemon. Empty values leave the choice to Kubernetes.
service:
  type: LoadBalancer
  loadBalancerIP: ""
  # Kubernetes does not allow changing the class of an existing Service.
  loadBalancerClass: ""
  # CIDRs that may connect: those of the other clusters and the witness.
  loadBalancerSourceRanges: []
  # A fixed node port, for the types NodePort and LoadBalancer.
  nodePort: 0
  # Cluster or Local. With Local, peers must be able to reach the nodes of all replicas, because only one is active.
  externalTrafficPolicy: ""
  labels: {}
  annotations: {}

# Objects for the Prometheus Operator, whose CRDs must be installed. Enable at most one of the two monitors.
monitoring:
  podMonitor: false
  serviceMonitor: false
  # Create a PrometheusRule with the alerts.
  rules: false
  # Labels on these objects, for your Prometheus to select them by, such as {release: kube-prometheus-stack}.
  labels: {}
  # Labels on every alert, such as {team: platform}. Alerts have namespace=kube-vip-multi-cluster-system by default.
  # If your AlertmanagerConfig is in another namespace, set `namespace` here.
  alertLabels: {}

# Settings for the daemon's pods. Except for podAnnotations and pod (anti-)affinity, they also apply to the pods of
# `helm test` and `helm uninstall`.
podLabels: {}
podAnnotations: {}
nodeSelector:
  kubernetes.io/os: linux
affinity: {}
tolerations: []
# Merged into the defaults, which meet the restricted Pod Security Standard and set no user or group ID.
podSecurityContext: {}
securityContext: {}
# No CPU limit: to its peers, a throttled daemon looks frozen.
resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 1Gi
