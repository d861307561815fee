# The daemon of this cluster. There is no public image yet: `make docker-build-quick` loads this local name into kind
# clusters, `make docker-build docker-push deploy IMG=REGISTRY/flagship:TAG` uses a registry of yours.
#
# Its priority is above that of payloads: a daemon that gives way to one is missed by its fleet, and another cluster
# starts the payload a second time. Not system-cluster-critical, which some providers refuse outside of kube-system.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: kube-vip-multi-cluster
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
value: 100000000
description: The daemon that says whether this cluster's payloads run. It is small.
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
  # One replica acts for a member. The other waits for its Lease, and goes on or stops the payload if the first one or
  # its node is lost. Until then it tells whoever the Service sends to it to dial again.
  replicas: 2
  selector:
    matchLabels:
      control-plane: controller-manager
  # The new pod first, then the old one ends: an image that cannot be pulled or does not start never replaces a daemon
  # that works. They do not act at the same time, as each member's Lease has one holder. The old one announces its
  # absence (30 s, in which nobody takes over), lets the Lease go at once, and the new one, which has asked for it every
  # 0.5 s, goes on with the payload untouched. With Recreate the fleet would wait for scheduling and image pulls too.
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  # One that starts and then crashes replaces nobody either. And the old one has time to see that the new one waits.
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
      # A payload that is handed over or stopped at SIGTERM takes up to 30 s.
      terminationGracePeriodSeconds: 40
      # Services of the namespace would appear as FLAGSHIP_… settings if somebody named one `flagship`.
      enableServiceLinks: false
      nodeSelector:
        kubernetes.io/os: linux
      # Two replicas on two nodes wherever two take pods. Tainted and cordoned nodes do not count, so both still run in a
      # cluster of one node and during a drain. Each ReplicaSet is counted by itself: with the old pods counted too, a
      # rollout can end with both on one node.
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
      # A node that is lost keeps its daemon for 300 s by default. Meanwhile another cluster leads, and what runs on the
      # nodes that are left here is deleted only when the daemon is back.
      tolerations:
        - key: node.kubernetes.io/not-ready
          operator: Exists
          effect: NoExecute
          tolerationSeconds: 5
        - key: node.kubernetes.io/unreachable
          operator: Exists
          effect: NoExecute
          tolerationSeconds: 5
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # So that it may read its key, which others on the node may not.
        fsGroup: 65532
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
            # The holder of the replica leases: a container that is restarted keeps it, another replica has another.
            - name: POD_UID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.uid
            # Two replicas protect against the loss of a node only if they are not on the same one.
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            # Leases are kept beside the daemon, so that it needs no right to them elsewhere.
            - name: FLAGSHIP_LEASE_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            # Where other clusters' daemons connect: spec.port of the MultiClusters. Others than 9990 work without
            # being named here.
            - name: fleet
              containerPort: 9990
            - name: metrics
              containerPort: 8080
            - name: health
              containerPort: 8081
          # Healthy: the process answers. A daemon without certificates, peers or API server is healthy: a restart
          # would not bring them, and would cost it its links.
          livenessProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # Ready: it has started. It does not depend on the API server, certificates or the Lease: a pod that is not
          # ready is taken out of its LoadBalancer, and its peers would lose a member that is alive.
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          # It takes 20 to 30 MiB and 0.2 % of a core. The limit leaves room for payloads of 1 MiB, which are parsed and
          # compared in memory, and ends it before a leak would harm its node. No limit on CPU: throttling looks like a
          # pause to the rest of the fleet.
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
        # Optional: without it the daemon runs, and each MultiCluster says which command makes it. It is taken up
        # without a restart when the kubelet has brought it in, at most 90 s later. Certificates of more fleets are
        # further sources, see examples/several-fleets.
        - name: tls
          projected:
            defaultMode: 288 # 0440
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
# A drain takes one replica at a time: with both gone, the fleet would take this cluster for lost.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kube-vip-multi-cluster-controller-manager
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
spec:
  # Not minAvailable, with which a single replica could never be drained.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      control-plane: controller-manager
