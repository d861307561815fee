image:
  # `flagship` is a local name, for nodes that the image was loaded into.
  repository: flagship
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
# As in a pod: [{name: NAME}]
imagePullSecrets: []

# With one, nobody stops the payload if the daemon dies.
replicas: 2

# Namespaces of payloads, which have to exist. The daemon gets the role `edit` in each.
namespaces: [default]
# Add the rights that `election.fencing: AdmissionPolicy` needs.
fencing: false
# One identity for all fleets whose callsign begins with ./, in the Secret flagship-cluster-tls: see docs/cluster-identities.md.
cluster:
  # The name in that certificate.
  name: ""
  # Where other clusters reach this one, HOST[:PORT].
  address: ""
  # The other clusters and the witness.
  peers: []
# Limits for tenants: see docs/tenancy.md.
lockdown:
  # Payloads are applied as this ServiceAccount of their namespace, unless they name another. Empty: as the daemon.
  defaultServiceAccount: ""
  # Hooks go only to these URLs and the paths below them. Empty: anywhere. [none]: nowhere.
  allowedHookURLs: []
# More flags of `flagship run`, such as --allow-cross-namespace or --log-format=json.
extraArgs: []
# Certificates of further fleets, beside the Secret flagship-tls: [{secretName: NAME, callsign: FLEET, member: NAME}]
extraFleets: []

# Where other clusters reach the daemon.
service:
  type: LoadBalancer
  # Empty: any address.
  loadBalancerIP: ""
  annotations: {}

# Objects for the Prometheus Operator, whose CRDs have to be there. Choose one of the two monitors.
monitoring:
  podMonitor: false
  serviceMonitor: false
  # A PrometheusRule with the alerts.
  rules: false
  # What your Prometheus selects them by, such as {release: kube-prometheus-stack}.
  labels: {}

# The daemon's pods. The node selector and the tolerations also hold for the pods of `helm test` and `helm uninstall`.
podAnnotations: {}
nodeSelector:
  kubernetes.io/os: linux
tolerations: []
# No limit on CPU: throttling looks like a pause to the rest of the fleet.
resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 1Gi
