# Everything that Flagship needs in a cluster: kubectl apply -f deploy/install.yaml
#
# Generated from the files that deploy/kustomization.yaml lists: UPDATE=1 cargo test -p flagship-k8s-api
# Do not `kubectl delete -f` it while there are MultiClusters: see docs/install.md for how to uninstall.
apiVersion: v1
kind: Namespace
metadata:
  name: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
    control-plane: controller-manager
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/warn: restricted
---
# The daemon's RBAC permissions. There are no wildcards, and no access to workloads or Secrets outside payload
# namespaces.
#
# Cluster-wide: MultiClusters, their Events, and Service addresses (spec.serviceRef). In its own namespace: Leases. In
# each payload namespace: the built-in role `edit`, through a RoleBinding. This file binds `default`. To add a
# namespace:
#
#   kubectl create rolebinding kube-vip-multi-cluster-payloads --namespace NAMESPACE --clusterrole=edit \
#     --serviceaccount=kube-vip-multi-cluster-system:kube-vip-multi-cluster-controller-manager
#
# Do not use a ClusterRoleBinding: `edit` in kube-system allows impersonating its ServiceAccounts, reading its Secrets
# and running pods there, which amounts to cluster-admin.
#
# `edit` covers Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods, Services, Ingresses, NetworkPolicies,
# ConfigMaps, Secrets, PVCs and more, plus the custom resources that operators aggregate into it. For other kinds, see
# deploy/extra/payload-kinds.yaml. `flagship check` lists missing permissions.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-vip-multi-cluster-controller-manager
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kube-vip-multi-cluster-controller-manager
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
rules:
  # patch sets the finalizer and removes a command annotation once it has been carried out.
  - apiGroups: [kube-vip.io]
    resources: [multiclusters]
    verbs: [get, list, watch, patch]
  # The status also persists the member's votes, terms and fleet configuration.
  - apiGroups: [kube-vip.io]
    resources: [multiclusters/status]
    verbs: [get, patch]
  # Required by the OwnerReferencesPermissionEnforcement admission plugin.
  - apiGroups: [kube-vip.io]
    resources: [multiclusters/finalizers]
    verbs: [update]
  # Events, shown by `kubectl describe`.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # spec.serviceRef: the address of the Service in front of the daemon, which may be in any namespace.
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch]
  # In Quorum mode with many fleets, the daemon repeats its dry run of a stop when a policy or role changes.
  - apiGroups: [admissionregistration.k8s.io]
    resources:
      - mutatingwebhookconfigurations
      - validatingadmissionpolicies
      - validatingadmissionpolicybindings
      - validatingwebhookconfigurations
    verbs: [list, watch]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings, clusterroles, rolebindings, roles]
    verbs: [list, watch]
  # To detect that the only API server shares a node with the daemon, and that classes used by a payload are missing.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get]
  - apiGroups: [networking.k8s.io]
    resources: [ingressclasses]
    verbs: [get]
  # To check that a PVC with a volumeName would bind.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
  # To detect a node autoscaler: with one, missing capacity is only a warning in the preflight.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [cluster-autoscaler-status]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kube-vip-multi-cluster-controller-manager
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kube-vip-multi-cluster-controller-manager
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
---
# Lets the daemon carry a CronJob's last run time over from another cluster, so that a failover skips no run. It is
# aggregated into `edit`, so it applies only where that role is bound, to subjects that can already start Jobs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kube-vip-multi-cluster-cronjob-status
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [batch]
    resources: [cronjobs/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-vip-multi-cluster-controller-manager
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
rules:
  # Leases select the active replica for each member. With list and watch, a replica renews one Lease for all members.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-multi-cluster-controller-manager
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kube-vip-multi-cluster-controller-manager
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
---
# For payloads in `default`. Delete this binding if you have none there, and bind the namespaces that you use.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-multi-cluster-payloads
  namespace: default
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: edit
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
---
# The Flagship daemon. There is no public image yet: `make docker-build-quick` loads this local image into kind
# clusters, and `make docker-build docker-push deploy IMG=REGISTRY/flagship:TAG` uses your own registry.
#
# Its priority is higher than that of payloads: if the daemon is preempted, another cluster starts a second copy of the
# payload. It does not use system-cluster-critical, which some providers reject outside kube-system.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: kube-vip-multi-cluster
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
value: 100000000
description: Keeps the Flagship failover daemon from being preempted by its payloads.
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kube-vip-multi-cluster-controller-manager
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
    control-plane: controller-manager
spec:
  # One replica is active. The other waits for its Lease, and resumes or stops the payload if the active replica or its
  # node fails. While it waits, it tells peers that connect to it to reconnect.
  replicas: 2
  selector:
    matchLabels:
      control-plane: controller-manager
  # Start the new pod first, so that an image that cannot be pulled or crashes never replaces a working daemon. Only the
  # holder of a member's Lease is active. On shutdown the old pod asks the fleet not to fail over for 30 s and releases
  # the Lease. The new pod polls for it every 0.5 s and resumes without touching the payload. With Recreate, the fleet
  # would also wait for scheduling and image pulls.
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  # Catches a pod that crashes soon after it starts, and gives the old pod time to see that its successor is waiting.
  minReadySeconds: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: flagship
        app.kubernetes.io/part-of: kube-vip-multi-cluster
        control-plane: controller-manager
      annotations:
        kubectl.kubernetes.io/default-container: manager
    spec:
      serviceAccountName: kube-vip-multi-cluster-controller-manager
      priorityClassName: kube-vip-multi-cluster
      # Handing over or stopping a payload on SIGTERM takes up to 30 s.
      terminationGracePeriodSeconds: 40
      # Otherwise a Service named `flagship` would inject FLAGSHIP_… variables, which the daemon reads as flags.
      enableServiceLinks: false
      nodeSelector:
        kubernetes.io/os: linux
      # Spread the replicas over nodes. Tainted and cordoned nodes do not count, so both replicas still run in a
      # single-node cluster and during a drain. Each ReplicaSet is counted separately: otherwise a rollout can end with
      # both replicas on one node.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              control-plane: controller-manager
          matchLabelKeys:
            - pod-template-hash
      # By default a pod stays on a failed node for 300 s. Meanwhile another cluster takes over, and the payload on the
      # remaining nodes is not deleted until the daemon is back.
      tolerations:
        - key: node.kubernetes.io/not-ready
          operator: Exists
          effect: NoExecute
          tolerationSeconds: 5
        - key: node.kubernetes.io/unreachable
          operator: Exists
          effect: NoExecute
          tolerationSeconds: 5
      # No runAsUser or fsGroup: OpenShift assigns them from the namespace's range. Elsewhere the image's user applies.
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: manager
          image: flagship:0.1.0
          imagePullPolicy: IfNotPresent
          args:
            - run
            - --leader-elect
            - --health-probe-bind-address=:8081
            - --metrics-bind-address=:8080
          env:
            # Identifies the Lease holder. It survives a container restart and differs between replicas.
            - name: POD_UID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.uid
            # Lets the daemon check that its replicas run on different nodes.
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            # Keep Leases in the daemon's namespace, so that it needs no permission for them elsewhere.
            - name: FLAGSHIP_LEASE_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            # The port for peers (spec.port of a MultiCluster). Other ports work without being listed here.
            - name: fleet
              containerPort: 9990
            - name: metrics
              containerPort: 8080
            - name: health
              containerPort: 8081
          # Checks only that the process responds. A restart would not fix a missing certificate, peer or API server,
          # and would drop the peer connections.
          livenessProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # Once ready, a pod stays ready even without its API server, certificates or Lease. An unready pod is removed
          # from the load balancer, and its peers would lose a healthy member.
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          # Typical use is 20 to 30 MiB and 0.2 % of a core. The memory limit allows for payloads of 1 MiB, which are
          # parsed and compared in memory. There is no CPU limit: to its peers, a throttled daemon looks frozen.
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: tls
              mountPath: /etc/flagship/tls
              readOnly: true
      volumes:
        # The Secrets are optional: without one the daemon still starts, and each MultiCluster shows the command that
        # creates it. The daemon loads it without a restart once the kubelet has synced the volume, within 90 s. To add
        # certificates for more fleets, see examples/several-fleets.
        - name: tls
          projected:
            # Without fsGroup the files belong to root. Only this pod's container and root on the node can reach them.
            defaultMode: 292 # 0444
            sources:
              - secret:
                  name: flagship-tls
                  optional: true
              # The cluster's own identity, used with --cluster-name.
              - secret:
                  name: flagship-cluster-tls
                  optional: true
                  items:
                    - {key: ca.crt, path: cluster/ca.crt}
                    - {key: tls.crt, path: cluster/tls.crt}
                    - {key: tls.key, path: cluster/tls.key}
                    - {key: trust.crt, path: cluster/trust.crt}
                    - {key: crl.pem, path: cluster/crl.pem}
---
# A drain evicts one replica at a time: with both gone, the fleet would consider this cluster down.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kube-vip-multi-cluster-controller-manager
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
spec:
  # With minAvailable, a single replica could never be drained.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      control-plane: controller-manager
---
# Generated from crates/k8s-api by `flagship crd`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: multiclusters.kube-vip.io
spec:
  group: kube-vip.io
  names:
    kind: MultiCluster
    plural: multiclusters
    shortNames:
    - mc
    - vipmc
    singular: multicluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.role
      name: Role
      type: string
    - jsonPath: .status.leader
      name: Leader
      type: string
    - jsonPath: .status.term
      name: Term
      type: integer
    - jsonPath: .status.memberCounts.summary
      name: Members
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.worstCaseFailoverSeconds.crash
      name: Worst Failover
      priority: 1
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A member of a fleet of clusters, of which exactly one runs the payload.
        properties:
          spec:
            description: |-
              One member of a fleet: the cluster this object is in. All members with the same callsign elect one leader; the
              payload runs in the leader's cluster only.
            properties:
              address:
                description: "The address the daemon listens on for this member: an IPv4 or IPv6 address or a DNS name. All addresses if empty."
                maxLength: 260
                nullable: true
                type: string
              apply:
                description: How the payload is applied.
                properties:
                  deletionPolicy:
                    description: |-
                      What becomes of a payload that runs here when this object is deleted. Delete, the default: it is deleted before the
                      object goes, and another member takes over. Orphan: it stays, which is possible for the last member only: as long as
                      another one is known that could run it a second time, the deletion waits and this member goes on as before. What
                      stays keeps its labels, so that a MultiCluster of the same namespace and name takes it over again untouched.
                    enum:
                    - Delete
                    - Orphan
                    nullable: true
                    type: string
                  force:
                    default: false
                    description: >-
                      Whether objects that flagship did not create, and fields that others set, are
                      taken over.
                    type: boolean
                  kubeConfig:
                    description: "Another cluster that the payload is applied to. Default: this one."
                    nullable: true
                    properties:
                      secretRef:
                        description: |-
                          The Secret of the object's namespace that holds a kubeconfig, such as the `NAME-kubeconfig` of Cluster API. What it
                          needs stands in it: no files, no programs to run.
                        properties:
                          key:
                            description: "The key in its data. Default: `value`, else `value.yaml`."
                            maxLength: 253
                            nullable: true
                            type: string
                          name:
                            description: The Secret's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - secretRef
                    type: object
                  prune:
                    default: true
                    description: Whether objects that left the payload are deleted.
                    type: boolean
                  serviceAccountName:
                    description: "The ServiceAccount of the object's namespace with whose rights the payload is applied. Default: the daemon's own."
                    maxLength: 253
                    nullable: true
                    type: string
                  timeout:
                    description: >-
                      How long an apply or a delete may take before the status says what it waits
                      for. Default 5m.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: from 1s to 24h
                      rule: duration(self) >= duration('1s') && duration(self) <= duration('24h')
                type: object
              callsign:
                description: |-
                  The name of the fleet. White space, control characters and / % ? # are not allowed, except in `./NAME` with a DNS
                  label: that is the fleet NAMESPACE/NAME, which this member joins with its cluster's identity and name.
                maxLength: 128
                nullable: true
                pattern: ^(\./[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?|[^\s\x00-\x1f\x7f/%?#]*)$
                type: string
              candidate:
                description: |-
                  Whether this member may lead. Default true. With false it hands the lead over, if it has it and another member
                  is fit, and takes none.
                nullable: true
                type: boolean
              election:
                description: When the lead moves.
                properties:
                  failback:
                    description: Whether a member of higher rank takes the lead back by itself.
                    enum:
                    - Automatic
                    - Manual
                    nullable: true
                    type: string
                  failbackDelay:
                    description: >-
                      How long a member of higher rank must have been healthy before it takes the
                      lead back. Default 1s.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: at most 168h
                      rule: duration(self) <= duration('168h')
                  fencing:
                    description: What else keeps a process from writing that does not lead any more.
                    enum:
                    - None
                    - AdmissionPolicy
                    nullable: true
                    type: string
                  leaseDuration:
                    description: |-
                      For how long a voter promises the lead; a leader that they do not renew stops after 80 % of it. Mode Quorum.
                      Default 10s.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: from 1s to 10m
                      rule: duration(self) >= duration('1s') && duration(self) <= duration('10m')
                  mode:
                    description: What a partition does.
                    enum:
                    - Availability
                    - Quorum
                    nullable: true
                    type: string
                  restartGrace:
                    description: |-
                      How long a leader whose daemon ended while its cluster lives may take to restart before it is replaced.
                      Default 3s; 0s replaces it at once.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: at most 10m
                      rule: duration(self) <= duration('10m')
                  stopGrace:
                    description: |-
                      How long a leader's cluster may take to stop the payload once its lease is lost: pods get 2s less than this to
                      end. Its successor waits that long. Mode Quorum. Default 10s.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: from 3s to 1h
                      rule: duration(self) >= duration('3s') && duration(self) <= duration('1h')
                  voters:
                    description: |-
                      The members, witnesses among them, whose majority grants the lead. With mode Quorum only; an odd number. The
                      leader changes the fleet's voters one at a time until they are these.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 9
                    type: array
                    x-kubernetes-list-type: set
                type: object
                x-kubernetes-validations:
                - message: give the names of the voters with mode Quorum, and with no other mode
                  rule: "has(self.mode) && self.mode == 'Quorum' ? has(self.voters) && self.voters.size() > 0 : !has(self.voters) || self.voters.size() == 0"
              fleet:
                description: "Members to join through: IPv4 or IPv6 addresses or DNS names, with or without a port. One that answers is enough."
                items:
                  maxLength: 260
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
                x-kubernetes-validations:
                - message: "an address is empty: remove the entry, or write an IP address or DNS name"
                  rule: self.all(a, size(a.trim()) > 0)
              follow:
                description: Services of this cluster that lead to the payload, wherever it runs.
                items:
                  description: A Service that leads to the payload, in whichever cluster that runs.
                  properties:
                    addresses:
                      additionalProperties:
                        type: string
                      description: |-
                        For each member that may lead, the IP address or DNS name at which other clusters reach its payload. The ports
                        are the Service's targetPorts. If empty, the address at which the leader's daemon is reached.
                      type: object
                    local:
                      description: |-
                        The Service that selects the payload's pods. Its endpoints are used while this member leads. Without it, this
                        member's own address is used, like any other leader's.
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    service:
                      description: |-
                        The Service that clients use. You create it in the object's namespace, without a selector and outside of the
                        payload; the daemon writes its EndpointSlices.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                  required:
                  - service
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - service
                x-kubernetes-list-type: map
              health:
                description: When this member is well enough to lead.
                properties:
                  gates:
                    description: |-
                      Objects of this cluster that have to be there and ready before this member is given the lead of a healthy one:
                      what the payload needs and does not bring, as an ingress controller or a database.
                    items:
                      description: An object that has to be there and ready.
                      properties:
                        apiVersion:
                          description: "As in a manifest: `v1`, `apps/v1`."
                          maxLength: 317
                          minLength: 1
                          pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?v[a-z0-9]+$
                          type: string
                        kind:
                          description: "As in a manifest: `Deployment`."
                          maxLength: 63
                          minLength: 1
                          pattern: ^[A-Za-z][A-Za-z0-9]*$
                          type: string
                        name:
                          description: Its name.
                          maxLength: 253
                          minLength: 1
                          type: string
                        namespace:
                          description: |-
                            Its namespace. If empty, the object's own; another one, and a kind that has no namespaces, needs
                            --allow-cross-namespace.
                          maxLength: 63
                          nullable: true
                          pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?)?$
                          type: string
                      required:
                      - apiVersion
                      - kind
                      - name
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  promoteTimeout:
                    description: |-
                      How long the payload may fail to serve here, after this member took the lead or later, before the lead goes to a
                      healthy standby. Default 10m; 0s: it stays for ever.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: 0s, or from 1s to 24h
                      rule: >-
                        duration(self) == duration('0s') || (duration(self) >= duration('1s') &&
                        duration(self) <= duration('24h'))
                  warm:
                    description: |-
                      Has this cluster's nodes pull the payload's images while another member leads, so that a failover does not wait for
                      a registry.
                    type: boolean
                type: object
              hooks:
                description: Who is told, over HTTP, when the lead comes to this member and when it goes.
                properties:
                  afterDemote:
                    description: Called once the payload is gone from here.
                    nullable: true
                    properties:
                      caBundle:
                        description: >-
                          The certificates that the server's has to be signed by, in PEM. If empty, those
                          that the system trusts.
                        maxLength: 32768
                        nullable: true
                        type: string
                      failurePolicy:
                        description: What follows when a hook failed.
                        enum:
                        - Fail
                        - Ignore
                        nullable: true
                        type: string
                      retries:
                        description: >-
                          How often a failed attempt is repeated, after 0.5 s, 1 s, 2 s and so on up to 5
                          s. Default 3.
                        format: int64
                        maximum: 10.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      secretRef:
                        description: The key that signs the body, in a Secret of this namespace.
                        nullable: true
                        properties:
                          key:
                            description: The key in its data.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      timeout:
                        description: How long one attempt may take. Default 10s.
                        maxLength: 32
                        nullable: true
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                        type: string
                        x-kubernetes-validations:
                        - message: from 100ms to 1m
                          rule: duration(self) >= duration('100ms') && duration(self) <= duration('1m')
                      url:
                        description: "Where to POST: http:// or https://, without a user name. Redirects are not followed."
                        maxLength: 2048
                        minLength: 8
                        pattern: ^https?://[^\s/@?#]+([/?][^\s#]*)?$
                        type: string
                    required:
                    - url
                    type: object
                  afterPromote:
                    description: Called once the payload is applied and ready.
                    nullable: true
                    properties:
                      caBundle:
                        description: >-
                          The certificates that the server's has to be signed by, in PEM. If empty, those
                          that the system trusts.
                        maxLength: 32768
                        nullable: true
                        type: string
                      failurePolicy:
                        description: What follows when a hook failed.
                        enum:
                        - Fail
                        - Ignore
                        nullable: true
                        type: string
                      retries:
                        description: >-
                          How often a failed attempt is repeated, after 0.5 s, 1 s, 2 s and so on up to 5
                          s. Default 3.
                        format: int64
                        maximum: 10.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      secretRef:
                        description: The key that signs the body, in a Secret of this namespace.
                        nullable: true
                        properties:
                          key:
                            description: The key in its data.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      timeout:
                        description: How long one attempt may take. Default 10s.
                        maxLength: 32
                        nullable: true
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                        type: string
                        x-kubernetes-validations:
                        - message: from 100ms to 1m
                          rule: duration(self) >= duration('100ms') && duration(self) <= duration('1m')
                      url:
                        description: "Where to POST: http:// or https://, without a user name. Redirects are not followed."
                        maxLength: 2048
                        minLength: 8
                        pattern: ^https?://[^\s/@?#]+([/?][^\s#]*)?$
                        type: string
                    required:
                    - url
                    type: object
                  beforeDemote:
                    description: |-
                      Called before the first object of the payload is deleted. With the failurePolicy Fail a planned move of the lead
                      does not happen if it fails; a leader that has to stop stops in any case.
                    nullable: true
                    properties:
                      caBundle:
                        description: >-
                          The certificates that the server's has to be signed by, in PEM. If empty, those
                          that the system trusts.
                        maxLength: 32768
                        nullable: true
                        type: string
                      failurePolicy:
                        description: What follows when a hook failed.
                        enum:
                        - Fail
                        - Ignore
                        nullable: true
                        type: string
                      retries:
                        description: >-
                          How often a failed attempt is repeated, after 0.5 s, 1 s, 2 s and so on up to 5
                          s. Default 3.
                        format: int64
                        maximum: 10.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      secretRef:
                        description: The key that signs the body, in a Secret of this namespace.
                        nullable: true
                        properties:
                          key:
                            description: The key in its data.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      timeout:
                        description: How long one attempt may take. Default 10s.
                        maxLength: 32
                        nullable: true
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                        type: string
                        x-kubernetes-validations:
                        - message: from 100ms to 1m
                          rule: duration(self) >= duration('100ms') && duration(self) <= duration('1m')
                      url:
                        description: "Where to POST: http:// or https://, without a user name. Redirects are not followed."
                        maxLength: 2048
                        minLength: 8
                        pattern: ^https?://[^\s/@?#]+([/?][^\s#]*)?$
                        type: string
                    required:
                    - url
                    type: object
                  beforePromote:
                    description: |-
                      Called after this member was elected and before the first object of the payload is written: the place for a
                      fence. With the failurePolicy Fail nothing is written until it succeeds.
                    nullable: true
                    properties:
                      caBundle:
                        description: >-
                          The certificates that the server's has to be signed by, in PEM. If empty, those
                          that the system trusts.
                        maxLength: 32768
                        nullable: true
                        type: string
                      failurePolicy:
                        description: What follows when a hook failed.
                        enum:
                        - Fail
                        - Ignore
                        nullable: true
                        type: string
                      retries:
                        description: >-
                          How often a failed attempt is repeated, after 0.5 s, 1 s, 2 s and so on up to 5
                          s. Default 3.
                        format: int64
                        maximum: 10.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      secretRef:
                        description: The key that signs the body, in a Secret of this namespace.
                        nullable: true
                        properties:
                          key:
                            description: The key in its data.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      timeout:
                        description: How long one attempt may take. Default 10s.
                        maxLength: 32
                        nullable: true
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                        type: string
                        x-kubernetes-validations:
                        - message: from 100ms to 1m
                          rule: duration(self) >= duration('100ms') && duration(self) <= duration('1m')
                      url:
                        description: "Where to POST: http:// or https://, without a user name. Redirects are not followed."
                        maxLength: 2048
                        minLength: 8
                        pattern: ^https?://[^\s/@?#]+([/?][^\s#]*)?$
                        type: string
                    required:
                    - url
                    type: object
                type: object
              membership:
                description: How the members watch each other.
                properties:
                  beatInterval:
                    description: How often this member shows that it lives. Default 1s.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: from 100ms to 10s
                      rule: duration(self) >= duration('100ms') && duration(self) <= duration('10s')
                  silenceFloor:
                    description: >-
                      The least silence after which a member with only one observer is suspected.
                      Default 3s.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: from 100ms to 10m
                      rule: duration(self) >= duration('100ms') && duration(self) <= duration('10m')
                type: object
              payload:
                description: "What the leader applies: one or more Kubernetes objects as YAML or JSON."
                maxLength: 1048576
                nullable: true
                type: string
              payloadFrom:
                description: More payload, from keys of Secrets and ConfigMaps in the object's namespace.
                items:
                  description: "A key of a Secret or of a ConfigMap: exactly one of the two."
                  properties:
                    configMapKeyRef:
                      description: A key of a ConfigMap.
                      nullable: true
                      properties:
                        key:
                          description: The key in its data.
                          maxLength: 253
                          minLength: 1
                          type: string
                        name:
                          description: The object's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - key
                      - name
                      type: object
                    secretKeyRef:
                      description: A key of a Secret.
                      nullable: true
                      properties:
                        key:
                          description: The key in its data.
                          maxLength: 253
                          minLength: 1
                          type: string
                        name:
                          description: The object's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - key
                      - name
                      type: object
                  type: object
                  x-kubernetes-validations:
                  - message: give exactly one of secretKeyRef and configMapKeyRef
                    rule: has(self.secretKeyRef) != has(self.configMapKeyRef)
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              port:
                default: 9990
                description: The port the daemon listens on, and the one it tells the other members.
                format: int64
                maximum: 65535.0
                minimum: 1.0
                type: integer
              rank:
                default: 0
                description: Higher leads; the lexically smaller name breaks ties.
                format: int64
                type: integer
              ready:
                default: false
                description: >-
                  Whether this member may found the fleet alone. Any member may lead once it has
                  joined.
                type: boolean
              serviceAddress:
                description: |-
                  Where the other members reach this one: an IPv4 or IPv6 address or a DNS name, with or without a port. If
                  this and serviceRef are empty, only this member can dial.
                maxLength: 260
                nullable: true
                type: string
              serviceRef:
                description: |-
                  The Service of type LoadBalancer in front of the daemon, whose address the other members are told and which is
                  followed when that changes. If serviceAddress is given too, that one is used and this is not looked at.
                nullable: true
                properties:
                  name:
                    description: The Service's name.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  namespace:
                    description: >-
                      The Service's namespace. If empty, the object's own. Only the address is read,
                      so that any namespace is allowed.
                    maxLength: 63
                    nullable: true
                    pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?)?$
                    type: string
                required:
                - name
                type: object
              suspend:
                description: |-
                  Whether this object is left alone. A payload that runs here stays as it is: it is neither applied nor corrected,
                  and rank, health and switchovers do not move the lead. A suspended standby takes no lead. What keeps two payloads
                  from running at once is done all the same: whoever was replaced deletes its payload.
                type: boolean
            type: object
            x-kubernetes-validations:
            - message: "apply.kubeConfig cannot change: the payload would stay where it is. Delete the object, which deletes the payload, and create it anew"
              rule: "(has(self.apply) && has(self.apply.kubeConfig) ? self.apply.kubeConfig.secretRef.name + '/' + (has(self.apply.kubeConfig.secretRef.key) ? self.apply.kubeConfig.secretRef.key : '') : '') == (has(oldSelf.apply) && has(oldSelf.apply.kubeConfig) ? oldSelf.apply.kubeConfig.secretRef.name + '/' + (has(oldSelf.apply.kubeConfig.secretRef.key) ? oldSelf.apply.kubeConfig.secretRef.key : '') : '')"
            - message: "with apply.kubeConfig the payload runs in another cluster: give each entry of follow its addresses, and no local"
              rule: "!has(self.follow) || !has(self.apply) || !has(self.apply.kubeConfig) || self.follow.all(f, has(f.addresses) && !has(f.local))"
          status:
            default:
              leading: false
              observedGeneration: -1
              ready: false
            description: |-
              What the daemon of this cluster knows and did. `term`, `epoch`, `vote`, `heldTerm`, `chosen`, `stopping`,
              `releasedTerm`, `holder`, `callsign`, `member`, `forgotten`, `configuration` and `jobRuns` are its memory across restarts; all else
              is for people.
              
              Words that a later version may add to (roles, states) are strings here, so that an older daemon can still read them.
            nullable: true
            properties:
              callsign:
                description: The fleet that the memory in this status is about.
                nullable: true
                type: string
              chosen:
                description: "An operator's switchover gave this member the lead that it holds: rank does not move it."
                type: boolean
              conditions:
                description: |-
                  Ready, Reconciling, Stalled, Joined, Leading, PayloadApplied, SplitBrainProtected, ConfigInForce, Fenced,
                  Paused, Followed, Serving.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              configuration:
                description: The fleet configuration stored here.
                nullable: true
                properties:
                  failback:
                    description: Automatic or Manual.
                    type: string
                  failbackDelay:
                    description: How long a better member must have been healthy before it takes the lead back.
                    type: string
                  leaseDuration:
                    description: "Mode Quorum: for how long a voter promises the lead."
                    nullable: true
                    type: string
                  mode:
                    description: Availability or Quorum.
                    type: string
                  pause:
                    description: An operator stopped everything that moves the lead by itself.
                    nullable: true
                    properties:
                      reason:
                        default: ""
                        description: Why.
                        type: string
                      sinceMs:
                        description: Since when, in milliseconds since 1970.
                        format: int64
                        type: integer
                    required:
                    - sinceMs
                    type: object
                  restartGrace:
                    description: How long a leader whose daemon ended may take to restart.
                    type: string
                  stopGrace:
                    description: "Mode Quorum: how long a leader's cluster may take to stop the payload once the lease is lost."
                    nullable: true
                    type: string
                  version:
                    description: Its version.
                    format: int64
                    type: integer
                  voters:
                    description: "Mode Quorum: whose majority grants the lead."
                    items:
                      type: string
                    type: array
                required:
                - failback
                - failbackDelay
                - mode
                - restartGrace
                - version
                type: object
              configurationMissing:
                description: |-
                  Voters, and members that may lead and are not Down, that have not stored the leader's configuration yet, at most
                  32. Told by the leader only.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              epoch:
                description: The start of this member that wrote last, in milliseconds of the wall clock.
                format: int64
                nullable: true
                type: integer
              failedLead:
                description: |-
                  That this member gave the lead away because its payload did not serve; absent if it never did, or was
                  well for an hour since.
                nullable: true
                properties:
                  times:
                    description: How often in a row.
                    format: int64
                    type: integer
                  until:
                    description: >-
                      Until when it is neither a successor nor asks for the lead back; past times
                      count no more than absent ones.
                    format: date-time
                    nullable: true
                    type: string
                required:
                - times
                type: object
              forgotten:
                description: Members an operator declared gone.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              heldTerm:
                description: The term under which this member leads, or led when it last wrote.
                format: int64
                nullable: true
                type: integer
              history:
                description: The last 20 things that happened, oldest first.
                items:
                  description: One thing that happened.
                  properties:
                    message:
                      description: A sentence.
                      type: string
                    phases:
                      description: "Of a lead that began: how long it took."
                      nullable: true
                      properties:
                        detectedMs:
                          description: The failure was known here.
                          format: int64
                          nullable: true
                          type: integer
                        electedMs:
                          description: This member had won the lead.
                          format: int64
                          nullable: true
                          type: integer
                        payloadCreatedMs:
                          description: All objects of the payload were written.
                          format: int64
                          nullable: true
                          type: integer
                        payloadReadyMs:
                          description: All of them were ready.
                          format: int64
                          nullable: true
                          type: integer
                        predecessorStoppedMs:
                          description: The old leader said that its payload is gone.
                          format: int64
                          nullable: true
                          type: integer
                      type: object
                    reason:
                      description: |-
                        Of a lead that began: why, in one word. Founded, Regained, Rank, Crash, Silence, Handover, Switchover, Removal,
                        Unhealthy, Found or Forced.
                      nullable: true
                      type: string
                    term:
                      default: 0
                      description: Under which term; 0 if under none.
                      format: int64
                      type: integer
                    time:
                      description: When.
                      format: date-time
                      type: string
                    type:
                      description: What, in one word (the reason of the Event).
                      type: string
                  required:
                  - message
                  - time
                  - type
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              holder:
                description: "The process that serves this member: the uid of its pod, or its host name and process id."
                nullable: true
                type: string
              inventory:
                description: What was applied here and is not known to be gone.
                items:
                  description: One object of the payload.
                  properties:
                    generation:
                      default: 0
                      description: Its generation when it was last applied; 0 for kinds without one.
                      format: int64
                      type: integer
                    group:
                      description: API group; empty for the core group.
                      type: string
                    kind:
                      description: Kind.
                      type: string
                    name:
                      description: Name.
                      type: string
                    namespace:
                      description: Namespace; empty for cluster-scoped objects.
                      type: string
                    state:
                      description: How it is.
                      type: string
                    uid:
                      description: Its uid when it was last applied or seen; empty before that.
                      type: string
                    version:
                      description: API version without the group.
                      type: string
                  required:
                  - kind
                  - name
                  - state
                  - version
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              jobRuns:
                description: >-
                  The Jobs of this lead that the cluster removes when they are done. Once one is
                  gone it is not made anew.
                items:
                  description: A Job with a `ttlSecondsAfterFinished`.
                  properties:
                    hash:
                      description: "The hash of what was applied: an edited Job runs again."
                      type: string
                    name:
                      description: Its name.
                      type: string
                    namespace:
                      description: Its namespace.
                      type: string
                  required:
                  - hash
                  - name
                  - namespace
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              kept:
                description: >-
                  What stayed here when the payload went, and is taken up again when it comes
                  back.
                items:
                  description: An object that stayed when the rest of the payload was deleted.
                  properties:
                    group:
                      description: API group; empty for the core group.
                      type: string
                    kind:
                      description: Kind.
                      type: string
                    name:
                      description: Name.
                      type: string
                    namespace:
                      description: Namespace; empty for cluster-scoped objects.
                      type: string
                    reason:
                      description: |-
                        Data: it holds data, or other objects live in it. Marked: an annotation says so. Held: its deletion was asked for,
                        and a finalizer or the API server keeps it; nothing of it runs.
                      type: string
                  required:
                  - kind
                  - name
                  - reason
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              lastOrder:
                description: The answer to the last order that an operator gave through this object.
                nullable: true
                properties:
                  accepted:
                    description: Whether it is carried out. If not, nothing was changed.
                    type: boolean
                  id:
                    description: What the order had as its id.
                    type: string
                  message:
                    description: "A sentence: what follows, or what speaks against it."
                    type: string
                  target:
                    description: "A switchover: to whom. Absent if it was refused."
                    nullable: true
                    type: string
                  time:
                    description: When.
                    format: date-time
                    type: string
                  verb:
                    description: pause, resume, switchover or fleet force-lead.
                    type: string
                required:
                - accepted
                - id
                - message
                - time
                - verb
                type: object
              leadSince:
                description: Since when this member leads.
                format: date-time
                nullable: true
                type: string
              leader:
                description: The member that leads, as far as this one knows.
                nullable: true
                type: string
              leaderAddress:
                description: The address of the leader, with its port.
                nullable: true
                type: string
              leading:
                default: false
                description: Whether this member leads.
                type: boolean
              member:
                description: "This member's name if it uses its cluster's identity. Absent: the object's name."
                nullable: true
                type: string
              memberCounts:
                description: How many members there are.
                nullable: true
                properties:
                  alive:
                    description: Alive.
                    format: int64
                    type: integer
                  away:
                    default: 0
                    description: Away.
                    format: int64
                    type: integer
                  down:
                    default: 0
                    description: Down.
                    format: int64
                    type: integer
                  summary:
                    description: Alive out of all that have not left, as in `2/3`.
                    type: string
                  suspect:
                    default: 0
                    description: Suspect.
                    format: int64
                    type: integer
                required:
                - alive
                - summary
                type: object
              members:
                description: "The other members and this one, at most 32: voters first, then the leader and whoever is not well, then by rank."
                items:
                  description: One member as this one sees it.
                  properties:
                    address:
                      description: Where it can be reached.
                      nullable: true
                      type: string
                    epoch:
                      description: "Its start, in milliseconds of its wall clock: what an older start of it says is not believed after a restart."
                      format: int64
                      nullable: true
                      type: integer
                    name:
                      description: Its name.
                      type: string
                    payloadDiffers:
                      description: |-
                        Whether its payload differs from the leader's, apart from the values of Secrets. Absent for the leader, and if
                        that is unknown.
                      nullable: true
                      type: boolean
                    rank:
                      description: Its rank; absent if it was never heard.
                      format: int64
                      nullable: true
                      type: integer
                    role:
                      description: Joining, Standby, Candidate, Leader or Stopping; absent if it was never heard.
                      nullable: true
                      type: string
                    since:
                      description: Since when it is in this state.
                      format: date-time
                      nullable: true
                      type: string
                    state:
                      description: Alive, Suspect, Away, Down or Left.
                      type: string
                    unfit:
                      description: Why the lead could not be moved to it now. Told by the leader only.
                      nullable: true
                      type: string
                  required:
                  - name
                  - state
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              objectUid:
                description: >-
                  The uid of the object that this status was written for. A backup that is
                  restored gives the status to another one.
                nullable: true
                type: string
              observedGeneration:
                description: >-
                  The `metadata.generation` this status is about; -1 until a daemon has seen the
                  object.
                format: int64
                nullable: true
                type: integer
              port:
                description: The port the daemon listens on for this member.
                format: int64
                nullable: true
                type: integer
              promise:
                description: "What this member promises as a voter while it has no vote on record, because it lost that: it is silent for a lease."
                nullable: true
                properties:
                  leaseDuration:
                    description: Nobody is granted the lead for so long.
                    type: string
                  stopGrace:
                    description: How long the payload of whoever may have led may run after that.
                    type: string
                required:
                - leaseDuration
                - stopGrace
                type: object
              ready:
                default: false
                description: Whether all is well with this member (the condition Ready).
                type: boolean
              releasedTerm:
                description: The term of the lead that this member gave up, until a newer one is known.
                format: int64
                nullable: true
                type: integer
              remedies:
                description: >-
                  Commands that the messages of the conditions suggest, at most one for each
                  condition.
                items:
                  description: A command that the daemon suggests at the end of a condition's message.
                  properties:
                    command:
                      description: The shell command, without a kubeconfig context.
                      type: string
                    description:
                      description: When to run the command, or what it does.
                      type: string
                    reason:
                      description: The reason of the conditions that it applies to.
                      type: string
                  required:
                  - command
                  - description
                  - reason
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              replacedConfiguration:
                description: |-
                  The fleet configuration before that one, while this member leads and majorities of both have not stored the new one
                  yet. It binds as long.
                nullable: true
                properties:
                  failback:
                    description: Automatic or Manual.
                    type: string
                  failbackDelay:
                    description: How long a better member must have been healthy before it takes the lead back.
                    type: string
                  leaseDuration:
                    description: "Mode Quorum: for how long a voter promises the lead."
                    nullable: true
                    type: string
                  mode:
                    description: Availability or Quorum.
                    type: string
                  pause:
                    description: An operator stopped everything that moves the lead by itself.
                    nullable: true
                    properties:
                      reason:
                        default: ""
                        description: Why.
                        type: string
                      sinceMs:
                        description: Since when, in milliseconds since 1970.
                        format: int64
                        type: integer
                    required:
                    - sinceMs
                    type: object
                  restartGrace:
                    description: How long a leader whose daemon ended may take to restart.
                    type: string
                  stopGrace:
                    description: "Mode Quorum: how long a leader's cluster may take to stop the payload once the lease is lost."
                    nullable: true
                    type: string
                  version:
                    description: Its version.
                    format: int64
                    type: integer
                  voters:
                    description: "Mode Quorum: whose majority grants the lead."
                    items:
                      type: string
                    type: array
                required:
                - failback
                - failbackDelay
                - mode
                - restartGrace
                - version
                type: object
              role:
                description: Joining, Standby, Candidate, Leader or Stopping.
                nullable: true
                type: string
              serving:
                description: >-
                  What has served under this member's lead, and when the lead moves. Absent on a
                  standby.
                nullable: true
                properties:
                  failedIn:
                    description: |-
                      The member that handed the lead over because this revision did not serve there. Cleared by an edit, or once the
                      payload serves steadily.
                    nullable: true
                    type: string
                  moveAt:
                    description: >-
                      When the lead moves unless the payload serves again. Absent if no move is
                      pending.
                    format: date-time
                    nullable: true
                    type: string
                  phase:
                    default: ""
                    description: |-
                      Applying: the payload was never applied in full under this lead. Starting: it has not served steadily yet. Settled:
                      it has.
                    type: string
                  workloads:
                    description: The long-running workloads and custom resources, at most 1,000.
                    items:
                      description: Whether a workload has served since its last edit.
                      properties:
                        object:
                          description: Kind, namespace and name.
                          type: string
                        revision:
                          default: ""
                          description: A hash that changes with each edit.
                          type: string
                        state:
                          description: |-
                            Edited: it has not served since its last edit. Unproven: it has, but briefly or with old pods only. New: it is not
                            known to have served anywhere. Proven: it has served, here or under an earlier leader.
                          type: string
                      required:
                      - object
                      - state
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              stopping:
                description: The term whose payload is being deleted.
                format: int64
                nullable: true
                type: integer
              term:
                description: The highest term this member has seen.
                format: int64
                nullable: true
                type: integer
              unfenced:
                description: |-
                  Mode Quorum: a leader that was lost while it could not stop its payload. Nobody is promoted beside that without a
                  fence or an operator's word.
                nullable: true
                properties:
                  member:
                    description: Who led.
                    type: string
                  term:
                    description: Its term.
                    format: int64
                    type: integer
                required:
                - member
                - term
                type: object
              unpromoted:
                description: |-
                  What of the payload is here was left by an earlier lead, and the hook `beforePromote` has yet to succeed for the
                  present one.
                type: boolean
              vote:
                description: The highest term this member granted.
                nullable: true
                properties:
                  candidate:
                    description: Who got it.
                    type: string
                  configVersion:
                    default: 0
                    description: The configuration that was stored here then.
                    format: int64
                    type: integer
                  leaseDuration:
                    description: "Mode Quorum: nobody else is elected for so long after each renewal."
                    nullable: true
                    type: string
                  stopGrace:
                    description: "Mode Quorum: how long the leader's payload may run after that."
                    nullable: true
                    type: string
                  term:
                    description: The term.
                    format: int64
                    type: integer
                required:
                - candidate
                - term
                type: object
              warnings:
                description: Problems that leave this member Ready but may affect a failover, at most 16.
                items:
                  description: A problem that leaves the member Ready but may affect a failover.
                  properties:
                    message:
                      description: The problem, in words.
                      type: string
                    reason:
                      description: "The kind of problem, in CamelCase: Preflight, ImagePull, FailbackDisabled, or the reason that a hook is unusable."
                      type: string
                  required:
                  - message
                  - reason
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              worstCaseFailoverSeconds:
                description: |-
                  How long nobody leads at the most if the leader fails now, by the settings in force and as the fleet is. Absent if
                  nobody could take over, or no majority of the voters would be left to grant it.
                nullable: true
                properties:
                  announcedRestart:
                    description: It announced a restart, as for an upgrade, and does not come back.
                    format: int64
                    type: integer
                  crash:
                    description: The leader's daemon or cluster is suddenly gone.
                    format: int64
                    type: integer
                required:
                - announcedRestart
                - crash
                type: object
            type: object
        required:
        - spec
        title: MultiCluster
        type: object
        x-kubernetes-validations:
        - message: "spec.callsign and the payload cannot change together: that would replace the application that this MultiCluster serves. Give a second application another name or namespace. To replace this one, delete the object first, or make the two changes one after the other"
          rule: "!has(self.spec) || !has(oldSelf.spec) || !has(oldSelf.status) || !has(oldSelf.status.callsign) || !has(oldSelf.status.term) || oldSelf.status.term == 0 || (has(self.spec.callsign) ? self.spec.callsign : '') in [oldSelf.status.callsign, has(oldSelf.spec.callsign) ? oldSelf.spec.callsign : ''] || ((has(self.spec.payload) ? self.spec.payload : '') == (has(oldSelf.spec.payload) ? oldSelf.spec.payload : '') && (has(self.spec.payloadFrom) ? has(oldSelf.spec.payloadFrom) && self.spec.payloadFrom == oldSelf.spec.payloadFrom : !has(oldSelf.spec.payloadFrom)))"
    served: true
    storage: true
    subresources:
      status: {}
