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
            # Permits for guarded pods.
            - name: guard
              containerPort: 9991
              protocol: UDP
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
          # The requests are enough for a few fleets at rest. The memory limit allows for payloads of 1 MiB, which are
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
