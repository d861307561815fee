{{/* Generated from the manifests in deploy: UPDATE=1 cargo test --test chart */}}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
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
        description: >-
          One cluster's membership in a fleet. The members elect a leader, which runs the
          payload, and fail over to another cluster when it is lost.
        properties:
          spec:
            description: |-
              One cluster's membership in a fleet. All members with the same callsign elect a leader, and the leader
              runs the payload in its cluster.
            properties:
              address:
                description: |-
                  The address that the daemon listens on for this member: an IP address of its host. If empty, it
                  listens on all addresses.
                maxLength: 260
                nullable: true
                type: string
              apply:
                description: How the payload is applied.
                properties:
                  deletionPolicy:
                    description: |-
                      What happens to a payload running in this cluster when this MultiCluster is deleted. Delete (default): the
                      payload is deleted first, and another member takes over. Orphan: the payload is left running. Only the
                      last member can do that: while another known member could start a second copy, the deletion waits and this
                      member keeps working. Orphaned objects keep their labels, so a new MultiCluster with the same namespace
                      and name adopts them unchanged.
                    enum:
                    - Delete
                    - Orphan
                    nullable: true
                    type: string
                  force:
                    default: false
                    description: |-
                      Whether to adopt existing objects that Flagship did not create, and to override fields owned by other
                      field managers.
                    type: boolean
                  kubeConfig:
                    description: A remote cluster to apply the payload to. Defaults to this cluster.
                    nullable: true
                    properties:
                      secretRef:
                        description: |-
                          A Secret in this namespace that contains a kubeconfig, such as Cluster API's `NAME-kubeconfig`. The
                          kubeconfig must be self-contained: no file references and no exec plugins.
                        properties:
                          key:
                            description: The key in the Secret. Defaults to `value`, or else `value.yaml`.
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
                    description: Whether to delete objects that were removed from the payload.
                    type: boolean
                  serviceAccountName:
                    description: |-
                      A ServiceAccount in this namespace whose RBAC permissions are used to apply the payload. Defaults to
                      the daemon's own.
                    maxLength: 253
                    nullable: true
                    type: string
                  timeout:
                    description: >-
                      How long an apply or a delete may take before the status reports what it is
                      waiting for. Default 5m.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 1s and 24h
                      rule: duration(self) >= duration('1s') && duration(self) <= duration('24h')
                type: object
              callsign:
                description: |-
                  The name of the fleet. It must not contain white space, control characters or / % ? #, except in the
                  form `./NAME`, where NAME is a DNS label. That form means the fleet NAMESPACE/NAME, which this member
                  joins with its cluster's identity and name.
                maxLength: 128
                nullable: true
                pattern: ^(\./[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?|[^\s\x00-\x1f\x7f/%?#]*)$
                type: string
              candidate:
                description: |-
                  Whether this member is eligible to lead. Default true. If false, it does not take over, and as the
                  leader it hands over as soon as another member is healthy.
                nullable: true
                type: boolean
              database:
                description: A replicated database whose primary follows the leader.
                nullable: true
                properties:
                  autoRewind:
                    description: |-
                      Whether the daemon rewinds this member's copy after a failover that lost no acknowledged commit, so that it
                      becomes the standby. It needs permission for pods/exec, and never rebuilds a copy.
                    type: boolean
                  durability:
                    description: Whether commits wait for the other cluster.
                    enum:
                    - Synchronous
                    - Strict
                    - Asynchronous
                    nullable: true
                    type: string
                  failoverTimeout:
                    description: |-
                      How long the primary may be unable to commit before an in-sync standby takes over. 0s disables this failover.
                      Default 45s, or health.promoteTimeout if that is shorter.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: must be 0s, or between 1s and 24h
                      rule: >-
                        duration(self) == duration('0s') || (duration(self) >= duration('1s') &&
                        duration(self) <= duration('24h'))
                  name:
                    description: >-
                      The name of the database object in this namespace. It must be the same in both
                      clusters.
                    maxLength: 63
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  preset:
                    description: "The built-in preset for the database's operator: cloudnative-pg."
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                  presetConfigMap:
                    description: A ConfigMap in this namespace whose key preset.yaml holds a preset of your own.
                    maxLength: 253
                    nullable: true
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
                x-kubernetes-validations:
                - message: set exactly one of preset and presetConfigMap
                  rule: has(self.preset) != has(self.presetConfigMap)
                - message: "name is immutable: remove database, wait until status.database is gone, and add it again"
                  rule: self.name == oldSelf.name
              election:
                description: Election, failover and failback settings.
                properties:
                  failback:
                    description: Whether a higher-ranked member takes leadership back automatically.
                    enum:
                    - Automatic
                    - Manual
                    nullable: true
                    type: string
                  failbackDelay:
                    description: >-
                      How long a higher-ranked member must be healthy before it takes leadership
                      back. Default 1s.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: must be at most 168h
                      rule: duration(self) <= duration('168h')
                  fencing:
                    description: Extra protection against writes by a former leader.
                    enum:
                    - None
                    - AdmissionPolicy
                    nullable: true
                    type: string
                  guard:
                    description: |-
                      Quorum mode only: makes the payload's pods in this cluster stop themselves when the leader lease runs
                      out, even without a daemon or an API server. Every container must set its command. Changing this field
                      rolls the workloads. Set it in every member. Default false.
                    type: boolean
                  leaseDuration:
                    description: |-
                      Quorum mode only: how long the leader lease lasts. A leader that cannot renew it with the voters stops
                      after 80 % of this time. Default 10s.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 1s and 10m
                      rule: duration(self) >= duration('1s') && duration(self) <= duration('10m')
                  mode:
                    description: Behavior during a network partition.
                    enum:
                    - Availability
                    - Quorum
                    nullable: true
                    type: string
                  restartGrace:
                    description: |-
                      How long to wait for the leader's daemon to restart, if it exits while its cluster is still reachable,
                      before failing over. Default 3s; 0s fails over immediately.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: must be at most 10m
                      rule: duration(self) <= duration('10m')
                  stopGrace:
                    description: |-
                      Quorum mode only: how long a cluster may take to stop the payload after losing the leader lease. Pods
                      get 2s less than this to terminate, and the next leader waits this long. Default 10s.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 3s and 1h
                      rule: duration(self) >= duration('3s') && duration(self) <= duration('1h')
                  voters:
                    description: |-
                      Quorum mode only: the members, including witnesses, whose majority elects the leader. Use an odd
                      number. The leader applies a change to this list one voter at a time.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 9
                    type: array
                    x-kubernetes-list-type: set
                type: object
                x-kubernetes-validations:
                - message: voters is required in Quorum mode and not allowed in any other mode
                  rule: "has(self.mode) && self.mode == 'Quorum' ? has(self.voters) && self.voters.size() > 0 : !has(self.voters) || self.voters.size() == 0"
                - message: "guard requires Quorum mode: set mode to Quorum, or remove guard"
                  rule: "!has(self.guard) || !self.guard || (has(self.mode) && self.mode == 'Quorum')"
              fleet:
                description: |-
                  Addresses of other members to join through: IPv4 or IPv6 addresses or DNS names, with an optional
                  port. One reachable address is enough.
                items:
                  maxLength: 260
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
                x-kubernetes-validations:
                - message: "an address is empty: remove the entry, or set an IP address or DNS name"
                  rule: self.all(a, size(a.trim()) > 0)
              follow:
                description: Services in this cluster that route to the payload in whichever cluster it runs.
                items:
                  description: A Service that routes to the payload in whichever cluster it runs.
                  properties:
                    addresses:
                      additionalProperties:
                        type: string
                      description: |-
                        For each member that can lead, the IP address or DNS name at which other clusters reach its payload,
                        on the Service's targetPorts. Defaults to the address of the leader's daemon.
                      type: object
                    local:
                      description: |-
                        The Service that selects the payload's pods. Its endpoints are used while this member is the leader.
                        If unset, this member's own address is used, as for any other leader.
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    service:
                      description: |-
                        The Service that clients use. Create it in the MultiCluster's namespace, without a selector and
                        outside the payload; the daemon manages its EndpointSlices.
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
                description: Health requirements for this member to lead.
                properties:
                  gates:
                    description: |-
                      Objects in this cluster that must exist and be ready before this member takes over from a healthy
                      leader. List the payload's external dependencies, such as an ingress controller or a database.
                    items:
                      description: An object that must exist and be ready.
                      properties:
                        apiVersion:
                          description: The object's apiVersion, such as `v1` or `apps/v1`.
                          maxLength: 317
                          minLength: 1
                          pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?v[a-z0-9]+$
                          type: string
                        kind:
                          description: The object's kind, such as `Deployment`.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[A-Za-z][A-Za-z0-9]*$
                          type: string
                        name:
                          description: The object's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                        namespace:
                          description: |-
                            The object's namespace. Defaults to the MultiCluster's. Another namespace, or a cluster-scoped kind,
                            needs --allow-cross-namespace.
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
                      How long the payload may be unavailable in this cluster, at startup or later, before it fails over to
                      a healthy standby. Default 10m; 0s disables this failover.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: must be 0s, or between 1s and 24h
                      rule: >-
                        duration(self) == duration('0s') || (duration(self) >= duration('1s') &&
                        duration(self) <= duration('24h'))
                  warm:
                    description: |-
                      Whether to pre-pull the payload's images on this cluster's nodes while it is a standby, so that a
                      failover does not wait for a registry.
                    type: boolean
                type: object
              hooks:
                description: >-
                  HTTP endpoints that are called when this member becomes the leader or steps
                  down.
                properties:
                  afterDemote:
                    description: Called once the payload has been deleted from this cluster.
                    nullable: true
                    properties:
                      caBundle:
                        description: >-
                          PEM-encoded CA certificates for verifying the server. Defaults to the system's
                          trusted CAs.
                        maxLength: 32768
                        nullable: true
                        type: string
                      failurePolicy:
                        description: What to do when a hook fails.
                        enum:
                        - Fail
                        - Ignore
                        nullable: true
                        type: string
                      retries:
                        description: |-
                          How many times to retry a failed attempt. The backoff starts at 0.5 s and doubles up to 5 s. Default
                          3.
                        format: int64
                        maximum: 10.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      secretRef:
                        description: The key of a Secret in this namespace that is used to sign the request body.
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
                        description: The timeout of each attempt. Default 10s.
                        maxLength: 32
                        nullable: true
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                        type: string
                        x-kubernetes-validations:
                        - message: must be between 100ms and 1m
                          rule: duration(self) >= duration('100ms') && duration(self) <= duration('1m')
                      url:
                        description: "The URL to POST to: http:// or https://, without a user name. Redirects are not followed."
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
                          PEM-encoded CA certificates for verifying the server. Defaults to the system's
                          trusted CAs.
                        maxLength: 32768
                        nullable: true
                        type: string
                      failurePolicy:
                        description: What to do when a hook fails.
                        enum:
                        - Fail
                        - Ignore
                        nullable: true
                        type: string
                      retries:
                        description: |-
                          How many times to retry a failed attempt. The backoff starts at 0.5 s and doubles up to 5 s. Default
                          3.
                        format: int64
                        maximum: 10.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      secretRef:
                        description: The key of a Secret in this namespace that is used to sign the request body.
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
                        description: The timeout of each attempt. Default 10s.
                        maxLength: 32
                        nullable: true
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                        type: string
                        x-kubernetes-validations:
                        - message: must be between 100ms and 1m
                          rule: duration(self) >= duration('100ms') && duration(self) <= duration('1m')
                      url:
                        description: "The URL to POST to: http:// or https://, without a user name. Redirects are not followed."
                        maxLength: 2048
                        minLength: 8
                        pattern: ^https?://[^\s/@?#]+([/?][^\s#]*)?$
                        type: string
                    required:
                    - url
                    type: object
                  beforeDemote:
                    description: |-
                      Called before any of the payload is deleted. With failurePolicy Fail, a failure cancels a planned
                      handover; a leader that must stop does so regardless.
                    nullable: true
                    properties:
                      caBundle:
                        description: >-
                          PEM-encoded CA certificates for verifying the server. Defaults to the system's
                          trusted CAs.
                        maxLength: 32768
                        nullable: true
                        type: string
                      failurePolicy:
                        description: What to do when a hook fails.
                        enum:
                        - Fail
                        - Ignore
                        nullable: true
                        type: string
                      retries:
                        description: |-
                          How many times to retry a failed attempt. The backoff starts at 0.5 s and doubles up to 5 s. Default
                          3.
                        format: int64
                        maximum: 10.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      secretRef:
                        description: The key of a Secret in this namespace that is used to sign the request body.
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
                        description: The timeout of each attempt. Default 10s.
                        maxLength: 32
                        nullable: true
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                        type: string
                        x-kubernetes-validations:
                        - message: must be between 100ms and 1m
                          rule: duration(self) >= duration('100ms') && duration(self) <= duration('1m')
                      url:
                        description: "The URL to POST to: http:// or https://, without a user name. Redirects are not followed."
                        maxLength: 2048
                        minLength: 8
                        pattern: ^https?://[^\s/@?#]+([/?][^\s#]*)?$
                        type: string
                    required:
                    - url
                    type: object
                  beforePromote:
                    description: |-
                      Called after this member is elected and before it applies any of the payload. Use it to fence the
                      previous leader. With failurePolicy Fail, nothing is applied until it succeeds.
                    nullable: true
                    properties:
                      caBundle:
                        description: >-
                          PEM-encoded CA certificates for verifying the server. Defaults to the system's
                          trusted CAs.
                        maxLength: 32768
                        nullable: true
                        type: string
                      failurePolicy:
                        description: What to do when a hook fails.
                        enum:
                        - Fail
                        - Ignore
                        nullable: true
                        type: string
                      retries:
                        description: |-
                          How many times to retry a failed attempt. The backoff starts at 0.5 s and doubles up to 5 s. Default
                          3.
                        format: int64
                        maximum: 10.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                      secretRef:
                        description: The key of a Secret in this namespace that is used to sign the request body.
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
                        description: The timeout of each attempt. Default 10s.
                        maxLength: 32
                        nullable: true
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                        type: string
                        x-kubernetes-validations:
                        - message: must be between 100ms and 1m
                          rule: duration(self) >= duration('100ms') && duration(self) <= duration('1m')
                      url:
                        description: "The URL to POST to: http:// or https://, without a user name. Redirects are not followed."
                        maxLength: 2048
                        minLength: 8
                        pattern: ^https?://[^\s/@?#]+([/?][^\s#]*)?$
                        type: string
                    required:
                    - url
                    type: object
                type: object
              membership:
                description: Heartbeat and failure detection settings.
                properties:
                  beatInterval:
                    description: How often this member sends a heartbeat. Default 1s.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 100ms and 10s
                      rule: duration(self) >= duration('100ms') && duration(self) <= duration('10s')
                  silenceFloor:
                    description: |-
                      The minimum time without heartbeats before a member is suspected to be down, if only one other member
                      monitors it. Default 3s.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 100ms and 10m
                      rule: duration(self) >= duration('100ms') && duration(self) <= duration('10m')
                type: object
              payload:
                description: The Kubernetes objects that the leader applies, as YAML or JSON.
                maxLength: 1048576
                nullable: true
                type: string
              payloadFrom:
                description: >-
                  Additional payload manifests, read from Secrets and ConfigMaps in this
                  namespace.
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
                  - message: set exactly one of secretKeyRef and configMapKeyRef
                    rule: has(self.secretKeyRef) != has(self.configMapKeyRef)
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              port:
                default: 9990
                description: The port that the daemon listens on and advertises to the other members.
                format: int64
                maximum: 65535.0
                minimum: 1.0
                type: integer
              rank:
                default: 0
                description: |-
                  This member's priority in elections. The highest rank is preferred; on a tie, the name that sorts
                  first.
                format: int64
                type: integer
              ready:
                default: false
                description: |-
                  Whether this member may bootstrap the fleet on its own. It does not affect who may lead once the fleet
                  exists.
                type: boolean
              serviceAddress:
                description: |-
                  The address at which other members reach this one: an IPv4 or IPv6 address or a DNS name, with an
                  optional port. If both this and serviceRef are empty, this member can only make outgoing connections.
                maxLength: 260
                nullable: true
                type: string
              serviceRef:
                description: |-
                  The LoadBalancer Service in front of the daemon. Its address is advertised to the other members and
                  updated when it changes. Ignored if serviceAddress is set.
                nullable: true
                properties:
                  name:
                    description: The Service's name.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  namespace:
                    description: |-
                      The Service's namespace. Defaults to the MultiCluster's. Any namespace is allowed, because only the
                      address is read.
                    maxLength: 63
                    nullable: true
                    pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?)?$
                    type: string
                required:
                - name
                type: object
              suspend:
                description: |-
                  Suspends reconciliation. A payload running in this cluster is neither updated nor corrected, and rank,
                  health and switchovers do not move it. A suspended standby does not become the leader. Split-brain
                  protection still applies: a leader that has been replaced deletes its payload.
                type: boolean
            type: object
            x-kubernetes-validations:
            - message: >-
                apply.kubeConfig is immutable, because the payload would be left running in the
                old cluster. To change it, delete and recreate the MultiCluster, which stops the
                payload there
              rule: "(has(self.apply) && has(self.apply.kubeConfig) ? self.apply.kubeConfig.secretRef.name + '/' + (has(self.apply.kubeConfig.secretRef.key) ? self.apply.kubeConfig.secretRef.key : '') : '') == (has(oldSelf.apply) && has(oldSelf.apply.kubeConfig) ? oldSelf.apply.kubeConfig.secretRef.name + '/' + (has(oldSelf.apply.kubeConfig.secretRef.key) ? oldSelf.apply.kubeConfig.secretRef.key : '') : '')"
            - message: >-
                with apply.kubeConfig the payload runs in a remote cluster, so each entry of
                follow must set addresses and must not set local
              rule: "!has(self.follow) || !has(self.apply) || !has(self.apply.kubeConfig) || self.follow.all(f, has(f.addresses) && !has(f.local))"
            - message: "a database fails over without loss only in Quorum mode: set election.mode to Quorum, or set database.durability to Asynchronous"
              rule: "!has(self.database) || (has(self.database.durability) && self.database.durability == 'Asynchronous') || (has(self.election) && has(self.election.mode) && self.election.mode == 'Quorum')"
            - message: "database cannot be used with apply.kubeConfig: run a daemon in the database's cluster"
              rule: "!has(self.database) || !has(self.apply) || !has(self.apply.kubeConfig)"
          status:
            default:
              leading: false
              observedGeneration: -1
              ready: false
            description: |-
              The state of this member, written by the daemon in this cluster. The daemon restores `term`, `epoch`,
              `vote`, `heldTerm`, `chosen`, `stopping`, `releasedTerm`, `holder`, `callsign`, `member`, `forgotten`,
              `configuration` and `jobRuns` after a restart; the other fields are informational.
              
              Roles and states are strings rather than enums, so that an older daemon can read values added by later
              versions.
            nullable: true
            properties:
              callsign:
                description: The fleet that the saved election state belongs to.
                nullable: true
                type: string
              chosen:
                description: |-
                  Whether this member became the leader through an administrator's switchover. If so, there is no
                  automatic failback to a higher rank.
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
                description: The fleet configuration saved by this member.
                nullable: true
                properties:
                  failback:
                    description: Automatic or Manual.
                    type: string
                  failbackDelay:
                    description: How long a higher-ranked member must be healthy before it takes leadership back.
                    type: string
                  inSync:
                    description: >-
                      The copies of the database that have every acknowledged commit. Only their
                      members may lead.
                    nullable: true
                    properties:
                      aloneSince:
                        description: Since when there is no standby, in seconds of Unix time.
                        type: string
                      fork:
                        description: The log position of the last promotion, until the other copy follows.
                        type: string
                      identity:
                        description: A hash of the database's system identifier.
                        type: string
                      primary:
                        description: The copy that takes writes, or is about to.
                        properties:
                          id:
                            description: Changes when the data is replaced.
                            type: string
                          member:
                            description: The member in whose cluster it runs.
                            type: string
                        required:
                        - id
                        - member
                        type: object
                      standby:
                        description: The copy that commits wait for.
                        nullable: true
                        properties:
                          id:
                            description: Changes when the data is replaced.
                            type: string
                          member:
                            description: The member in whose cluster it runs.
                            type: string
                        required:
                        - id
                        - member
                        type: object
                      successor:
                        description: The target of a planned move.
                        nullable: true
                        properties:
                          id:
                            description: Changes when the data is replaced.
                            type: string
                          member:
                            description: The member in whose cluster it runs.
                            type: string
                        required:
                        - id
                        - member
                        type: object
                      token:
                        description: >-
                          The demotion token of a planned move. It names a log position, and is not a
                          credential.
                        nullable: true
                        type: string
                    required:
                    - aloneSince
                    - fork
                    - identity
                    - primary
                    type: object
                  leaseDuration:
                    description: "Quorum mode only: how long the leader lease lasts."
                    nullable: true
                    type: string
                  mode:
                    description: Availability or Quorum.
                    type: string
                  pause:
                    description: Set while an administrator has paused automatic failover and failback.
                    nullable: true
                    properties:
                      reason:
                        default: ""
                        description: The reason that the administrator gave.
                        type: string
                      sinceMs:
                        description: When the pause began, in milliseconds since the Unix epoch.
                        format: int64
                        type: integer
                    required:
                    - sinceMs
                    type: object
                  restartGrace:
                    description: How long to wait for the leader's daemon to restart before failing over.
                    type: string
                  stopGrace:
                    description: "Quorum mode only: how long a cluster may take to stop the payload after losing the leader lease."
                    nullable: true
                    type: string
                  version:
                    description: The configuration's version.
                    format: int64
                    type: integer
                  voters:
                    description: "Quorum mode only: the members whose majority elects the leader."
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
                  The voters, and eligible members that are not Down, that have not saved the leader's configuration
                  yet, at most 32. Reported only by the leader.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              database:
                description: >-
                  The state of the database. Present while spec.database is set, and afterwards
                  until the leader has released it.
                nullable: true
                properties:
                  aloneSince:
                    description: >-
                      Since when no standby is in sync. A member that was unreachable at that time
                      may not know it.
                    format: date-time
                    nullable: true
                    type: string
                  commitsStopped:
                    description: Present in the leader's status while its database cannot commit.
                    nullable: true
                    properties:
                      failoverAt:
                        description: >-
                          When the standby takes over, unless commits resume first. Absent if no failover
                          is scheduled.
                        format: date-time
                        nullable: true
                        type: string
                      message:
                        description: The cause, and what ends it.
                        type: string
                      reason:
                        description: PrimaryDown, PrimaryBehind, WaitingForStandby, WaitingForReplica or Promoting.
                        type: string
                      since:
                        description: When commits stopped.
                        format: date-time
                        nullable: true
                        type: string
                    required:
                    - message
                    - reason
                    type: object
                  durability:
                    default: Synchronous
                    description: The durability that applies while this member leads.
                    enum:
                    - Synchronous
                    - Strict
                    - Asynchronous
                    type: string
                  members:
                    description: The members with a copy, this one first.
                    items:
                      description: One member's copy of the database.
                      properties:
                        inSync:
                          default: false
                          description: >-
                            Whether it has every acknowledged commit, according to the configuration stored
                            here.
                          type: boolean
                        lagBytes:
                          description: |-
                            How much of the primary's log it lacks. Present only in the leader's status, while the copy streams. Refreshed every
                            30 seconds.
                          format: int64
                          nullable: true
                          type: integer
                        mayBeAhead:
                          description: >-
                            Whether it may have acknowledged commits that the primary lacks. Present only
                            in the leader's status.
                          type: boolean
                        moveBlocked:
                          description: |-
                            Why the database does not move away from a working primary: ReplayPaused, ReplayBehind or ParametersTooLow for a
                            standby, and ArchiveFailing for the primary.
                          nullable: true
                          type: string
                        name:
                          description: The member.
                          type: string
                        role:
                          description: Primary, Standby, Empty, Halted, Diverged, Unrelated or Unknown.
                          type: string
                      required:
                      - name
                      - role
                      type: object
                    type: array
                  name:
                    description: The name of the database object.
                    type: string
                  preset:
                    description: The built-in preset in use.
                    nullable: true
                    type: string
                  presetConfigMap:
                    description: The ConfigMap of the preset in use.
                    nullable: true
                    type: string
                  problems:
                    description: What is wrong with the database in this cluster, each with its remedy.
                    items:
                      type: string
                    type: array
                  restartPending:
                    description: >-
                      Whether the operator is about to restart this member's copy, as it does after a
                      promotion.
                    type: boolean
                  warnings:
                    description: >-
                      What should be changed in this cluster, each with its remedy. Unlike problems,
                      these block nothing.
                    items:
                      type: string
                    type: array
                required:
                - name
                type: object
              epoch:
                description: |-
                  When the daemon process that last wrote this status started this member, in milliseconds since the
                  Unix epoch.
                format: int64
                nullable: true
                type: integer
              failedLead:
                description: |-
                  Set if this member stepped down because its payload was unavailable. Cleared after it has been healthy
                  for an hour.
                nullable: true
                properties:
                  times:
                    description: The number of consecutive failures.
                    format: int64
                    type: integer
                  until:
                    description: >-
                      Until this time the member is not a target for failover or failback. A time in
                      the past has no effect.
                    format: date-time
                    nullable: true
                    type: string
                required:
                - times
                type: object
              forgotten:
                description: Members that an administrator declared permanently gone.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              guard:
                description: |-
                  The state of the guard. Present while spec.election.guard is true, and afterwards until no pod in this
                  cluster depends on the daemon's permits.
                nullable: true
                properties:
                  guardedPods:
                    default: 0
                    description: How many of them stop themselves when the leader lease runs out.
                    format: int64
                    type: integer
                  operators:
                    description: The parameters of the MutatingAdmissionPolicy that guards the pods of operators.
                    nullable: true
                    properties:
                      address:
                        description: The IP address and port at which pods request permits.
                        type: string
                      image:
                        description: The image that contains the guard.
                        type: string
                      key:
                        description: The public key that verifies permits, in hexadecimal.
                        type: string
                      label:
                        description: The value of the pods' label kube-vip.io/guard.
                        type: string
                      owners:
                        description: The owners in this namespace whose pods are guarded, each as GROUP/KIND/NAME.
                        items:
                          type: string
                        type: array
                    required:
                    - address
                    - image
                    - key
                    - label
                    - owners
                    type: object
                  permitSeconds:
                    default: 0
                    description: |-
                      The longest permit that a pod may hold. After the timings are shortened, it keeps its value until the
                      older permits have ended.
                    format: int64
                    type: integer
                  pods:
                    default: 0
                    description: How many unfinished pods the payload has in this cluster.
                    format: int64
                    type: integer
                  verified:
                    description: Hashes of the trial pods that have reached the daemon.
                    items:
                      type: string
                    type: array
                type: object
              heldTerm:
                description: >-
                  The term in which this member is the leader, or was when it last wrote this
                  status.
                format: int64
                nullable: true
                type: integer
              history:
                description: The last 20 events, oldest first.
                items:
                  description: An event in this member's history.
                  properties:
                    message:
                      description: A description of the event.
                      type: string
                    phases:
                      description: "For an election: how long each phase took."
                      nullable: true
                      properties:
                        detectedMs:
                          description: This member detected the failure.
                          format: int64
                          nullable: true
                          type: integer
                        electedMs:
                          description: This member won the election.
                          format: int64
                          nullable: true
                          type: integer
                        payloadCreatedMs:
                          description: All payload objects were applied.
                          format: int64
                          nullable: true
                          type: integer
                        payloadReadyMs:
                          description: All payload objects were ready.
                          format: int64
                          nullable: true
                          type: integer
                        predecessorStoppedMs:
                          description: The previous leader reported that its payload was deleted.
                          format: int64
                          nullable: true
                          type: integer
                      type: object
                    reason:
                      description: |-
                        For an election: why this member became the leader. Founded, Regained, Rank, Crash, Silence, Handover,
                        Switchover, Removal, Unhealthy, Found or Forced.
                      nullable: true
                      type: string
                    term:
                      default: 0
                      description: The election term of the event; 0 if it has none.
                      format: int64
                      type: integer
                    time:
                      description: When the event happened.
                      format: date-time
                      type: string
                    type:
                      description: The reason of the corresponding Kubernetes Event.
                      type: string
                  required:
                  - message
                  - time
                  - type
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              holder:
                description: "The daemon replica that is active for this member: its pod's UID, or its host name and process ID."
                nullable: true
                type: string
              inventory:
                description: The payload objects that were applied in this cluster and may still exist.
                items:
                  description: An object of the payload.
                  properties:
                    generation:
                      default: 0
                      description: The object's generation when it was last applied; 0 for kinds without one.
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
                      description: Pending, Applied, Ready, Failed or Deleting.
                      type: string
                    uid:
                      description: The object's UID when it was last applied or observed; empty before that.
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
                description: |-
                  The Jobs with `ttlSecondsAfterFinished` that this leader has created. They are not recreated after the
                  cluster deletes them.
                items:
                  description: A Job with a `ttlSecondsAfterFinished`.
                  properties:
                    hash:
                      description: The hash of the applied manifest. A Job runs again when this changes.
                      type: string
                    name:
                      description: The Job's name.
                      type: string
                    namespace:
                      description: The Job's namespace.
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
                  The objects that were retained when the payload left this cluster. They are
                  reused when it returns.
                items:
                  description: An object that was retained when the rest of the payload was deleted.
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
                        Why it was retained. Data: it holds data or contains other objects. Marked: an annotation asks to keep
                        it. Held: it was deleted, but a finalizer or the API server is blocking that; it runs no pods.
                      type: string
                  required:
                  - kind
                  - name
                  - reason
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              lastOrder:
                description: >-
                  The result of the last command that an administrator sent through this
                  MultiCluster.
                nullable: true
                properties:
                  accepted:
                    description: Whether the command was accepted. If not, nothing was changed.
                    type: boolean
                  id:
                    description: The command's ID.
                    type: string
                  message:
                    description: What happens next, or why the command was rejected.
                    type: string
                  target:
                    description: The target member of a switchover. Absent if it was rejected.
                    nullable: true
                    type: string
                  time:
                    description: When the command was answered.
                    format: date-time
                    type: string
                  verb:
                    description: "The command: pause, resume, switchover or fleet force-lead."
                    type: string
                required:
                - accepted
                - id
                - message
                - time
                - verb
                type: object
              leadSince:
                description: When this member became the leader.
                format: date-time
                nullable: true
                type: string
              leader:
                description: The current leader, as far as this member knows.
                nullable: true
                type: string
              leaderAddress:
                description: The address of the leader, with its port.
                nullable: true
                type: string
              leading:
                default: false
                description: Whether this member is the leader.
                type: boolean
              member:
                description: |-
                  This member's name, if it uses its cluster's identity. If absent, the name is that of the
                  MultiCluster.
                nullable: true
                type: string
              memberCounts:
                description: The number of members in each state.
                nullable: true
                properties:
                  alive:
                    description: Members that are reachable.
                    format: int64
                    type: integer
                  away:
                    default: 0
                    description: Members that announced a short absence, such as a restart.
                    format: int64
                    type: integer
                  down:
                    default: 0
                    description: Members that are considered down.
                    format: int64
                    type: integer
                  summary:
                    description: Alive members out of all that have not left, such as `2/3`.
                    type: string
                  suspect:
                    default: 0
                    description: Members that have missed heartbeats and may be down.
                    format: int64
                    type: integer
                required:
                - alive
                - summary
                type: object
              members:
                description: |-
                  The members of the fleet, including this one. At most 32 are listed: voters take priority, then the
                  leader and unhealthy members, then higher ranks.
                items:
                  description: A member of the fleet, as seen by this one.
                  properties:
                    address:
                      description: The member's advertised address.
                      nullable: true
                      type: string
                    epoch:
                      description: |-
                        When the member last started, in milliseconds since the Unix epoch by its own clock. Used to ignore
                        messages from its earlier processes after a restart.
                      format: int64
                      nullable: true
                      type: integer
                    name:
                      description: The member's name.
                      type: string
                    payloadDiffers:
                      description: |-
                        Whether its payload differs from the leader's, apart from the values of Secrets. Absent for the leader, and if
                        that is unknown.
                      nullable: true
                      type: boolean
                    rank:
                      description: The member's rank; absent if it has never been reached.
                      format: int64
                      nullable: true
                      type: integer
                    role:
                      description: >-
                        Joining, Standby, Candidate, Leader or Stopping; absent if the member has never
                        been reached.
                      nullable: true
                      type: string
                    since:
                      description: When the member entered this state.
                      format: date-time
                      nullable: true
                      type: string
                    state:
                      description: Alive, Suspect, Away, Down or Left.
                      type: string
                    unfit:
                      description: Why the member could not take over now. Reported only by the leader.
                      nullable: true
                      type: string
                  required:
                  - name
                  - state
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              objectUid:
                description: |-
                  The UID of the MultiCluster that this status was written for. It differs from `metadata.uid` after a
                  restore from a backup.
                nullable: true
                type: string
              observedGeneration:
                description: >-
                  The `metadata.generation` that this status describes; -1 until a daemon has
                  seen the object.
                format: int64
                nullable: true
                type: integer
              port:
                description: The port the daemon listens on for this member.
                format: int64
                nullable: true
                type: integer
              promise:
                description: |-
                  Set while this voter has lost its voting record: the lease that it may have granted, and waits out
                  before voting again.
                nullable: true
                properties:
                  leaseDuration:
                    description: How long this voter refuses to elect any member.
                    type: string
                  stopGrace:
                    description: How long a previous leader's payload may keep running after the lease expires.
                    type: string
                required:
                - leaseDuration
                - stopGrace
                type: object
              ready:
                default: false
                description: Whether this member is healthy; mirrors the Ready condition.
                type: boolean
              releasedTerm:
                description: The term in which this member stepped down. Cleared once a newer term is known.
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
                  The previous fleet configuration. On the leader it stays in effect until majorities of both the old
                  and the new voters have saved the new one.
                nullable: true
                properties:
                  failback:
                    description: Automatic or Manual.
                    type: string
                  failbackDelay:
                    description: How long a higher-ranked member must be healthy before it takes leadership back.
                    type: string
                  inSync:
                    description: >-
                      The copies of the database that have every acknowledged commit. Only their
                      members may lead.
                    nullable: true
                    properties:
                      aloneSince:
                        description: Since when there is no standby, in seconds of Unix time.
                        type: string
                      fork:
                        description: The log position of the last promotion, until the other copy follows.
                        type: string
                      identity:
                        description: A hash of the database's system identifier.
                        type: string
                      primary:
                        description: The copy that takes writes, or is about to.
                        properties:
                          id:
                            description: Changes when the data is replaced.
                            type: string
                          member:
                            description: The member in whose cluster it runs.
                            type: string
                        required:
                        - id
                        - member
                        type: object
                      standby:
                        description: The copy that commits wait for.
                        nullable: true
                        properties:
                          id:
                            description: Changes when the data is replaced.
                            type: string
                          member:
                            description: The member in whose cluster it runs.
                            type: string
                        required:
                        - id
                        - member
                        type: object
                      successor:
                        description: The target of a planned move.
                        nullable: true
                        properties:
                          id:
                            description: Changes when the data is replaced.
                            type: string
                          member:
                            description: The member in whose cluster it runs.
                            type: string
                        required:
                        - id
                        - member
                        type: object
                      token:
                        description: >-
                          The demotion token of a planned move. It names a log position, and is not a
                          credential.
                        nullable: true
                        type: string
                    required:
                    - aloneSince
                    - fork
                    - identity
                    - primary
                    type: object
                  leaseDuration:
                    description: "Quorum mode only: how long the leader lease lasts."
                    nullable: true
                    type: string
                  mode:
                    description: Availability or Quorum.
                    type: string
                  pause:
                    description: Set while an administrator has paused automatic failover and failback.
                    nullable: true
                    properties:
                      reason:
                        default: ""
                        description: The reason that the administrator gave.
                        type: string
                      sinceMs:
                        description: When the pause began, in milliseconds since the Unix epoch.
                        format: int64
                        type: integer
                    required:
                    - sinceMs
                    type: object
                  restartGrace:
                    description: How long to wait for the leader's daemon to restart before failing over.
                    type: string
                  stopGrace:
                    description: "Quorum mode only: how long a cluster may take to stop the payload after losing the leader lease."
                    nullable: true
                    type: string
                  version:
                    description: The configuration's version.
                    format: int64
                    type: integer
                  voters:
                    description: "Quorum mode only: the members whose majority elects the leader."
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
                description: |-
                  The payload's availability since this member became the leader, and any pending failover. Absent on a
                  standby.
                nullable: true
                properties:
                  failedIn:
                    description: |-
                      The member that handed over leadership because this revision did not become available there. Cleared
                      by an edit, or once the payload is steadily available.
                    nullable: true
                    type: string
                  moveAt:
                    description: >-
                      When the payload fails over unless it becomes available again. Absent if no
                      failover is pending.
                    format: date-time
                    nullable: true
                    type: string
                  phase:
                    default: ""
                    description: |-
                      Applying: this leader has not applied the whole payload yet. Starting: the payload has not been
                      steadily available yet. Settled: it has.
                    type: string
                  workloads:
                    description: The long-running workloads and custom resources, at most 1,000.
                    items:
                      description: Whether a workload has been available since its last edit.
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
                            Edited: not available since its last edit. Unproven: available only briefly, or only with old pods.
                            New: not known to have been available in any cluster. Proven: has been available, here or under an
                            earlier leader.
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
                description: The highest election term that this member has seen.
                format: int64
                nullable: true
                type: integer
              unfenced:
                description: |-
                  Quorum mode only: a leader that became unreachable while it was unable to stop its payload. No member
                  takes over until a hook fences it or an administrator forces a new leader.
                nullable: true
                properties:
                  member:
                    description: The member's name.
                    type: string
                  term:
                    description: The term in which it was the leader.
                    format: int64
                    type: integer
                required:
                - member
                - term
                type: object
              unpromoted:
                description: |-
                  Whether the payload objects in this cluster are left from an earlier term and the `beforePromote` hook
                  has not succeeded yet in the current one.
                type: boolean
              vote:
                description: This member's vote in the highest term in which it has voted.
                nullable: true
                properties:
                  candidate:
                    description: The member that received the vote.
                    type: string
                  configVersion:
                    default: 0
                    description: The version of the fleet configuration that this member had when it voted.
                    format: int64
                    type: integer
                  leaseDuration:
                    description: "Quorum mode only: how long this voter refuses to elect another member after each lease renewal."
                    nullable: true
                    type: string
                  stopGrace:
                    description: "Quorum mode only: how long the leader's payload may keep running after the lease expires."
                    nullable: true
                    type: string
                  term:
                    description: The election term.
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
                  The longest time that the fleet would have no leader if the leader failed now, given the current
                  settings and members. Absent if no member could take over, or if no majority of the voters would
                  remain.
                nullable: true
                properties:
                  announcedRestart:
                    description: >-
                      If the leader announces a restart, for example for an upgrade, and does not
                      come back.
                    format: int64
                    type: integer
                  crash:
                    description: If the leader's daemon or cluster fails without warning.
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
        - message: >-
            spec.callsign and the payload cannot be changed in the same update, because
            that would replace the application that this MultiCluster runs. Give a second
            application its own name or namespace. To replace this one, make the two changes
            separately, or delete the MultiCluster first
          rule: "!has(self.spec) || !has(oldSelf.spec) || !has(oldSelf.status) || !has(oldSelf.status.callsign) || !has(oldSelf.status.term) || oldSelf.status.term == 0 || (has(self.spec.callsign) ? self.spec.callsign : '') in [oldSelf.status.callsign, has(oldSelf.spec.callsign) ? oldSelf.spec.callsign : ''] || ((has(self.spec.payload) ? self.spec.payload : '') == (has(oldSelf.spec.payload) ? oldSelf.spec.payload : '') && (has(self.spec.payloadFrom) ? has(oldSelf.spec.payloadFrom) && self.spec.payloadFrom == oldSelf.spec.payloadFrom : !has(oldSelf.spec.payloadFrom)))"
    served: true
    storage: true
    subresources:
      status: {}
