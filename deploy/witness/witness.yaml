# Runs a witness in a third cluster, which needs no other part of Flagship (docs/witness.md). To install it:
#
#   flagship pki add-member --fleet federation --member witness --out pki --namespace flagship-witness
#   kubectl apply -f witness.yaml && kubectl apply -f pki/witness/secret.yaml
#
# Edit --callsign and --fleet below, or replace both with --cluster-name. The witness uses the daemon's image.
apiVersion: v1
kind: Namespace
metadata:
  name: flagship-witness
  labels:
    app.kubernetes.io/name: flagship-witness
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/warn: restricted
---
# Stores the witness's votes. The volume must outlive the node, so hostPath, emptyDir and local volumes are not enough.
# Never restore it from a snapshot or a backup.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: flagship-witness-state
  namespace: flagship-witness
  labels:
    app.kubernetes.io/name: flagship-witness
spec:
  # Use ReadWriteOncePod if the storage class supports it.
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 64Mi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: flagship-witness
  namespace: flagship-witness
  labels:
    app.kubernetes.io/name: flagship-witness
spec:
  # Do not scale up: two replicas would vote under one name. The lock in the state directory and the fleet both reject a
  # second one.
  replicas: 1
  # Stop the old pod before starting the new one.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: flagship-witness
  template:
    metadata:
      labels:
        app.kubernetes.io/name: flagship-witness
    spec:
      # It never talks to the API server.
      automountServiceAccountToken: false
      # Otherwise a Service named `flagship` would inject FLAGSHIP_… variables, which the witness reads as flags.
      enableServiceLinks: false
      # Shutdown takes up to 4 s.
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        # Makes the state volume writable. Remove this line on OpenShift, which assigns its own (docs/platforms.md).
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: witness
          image: flagship:0.1.0
          imagePullPolicy: IfNotPresent
          args:
            - witness
            - --callsign=federation
            # Members that the witness can connect to. Without this flag, they must connect to the witness.
            - --fleet=172.18.100.100:9990,172.18.100.200:9990
            - --listen=:9990
            - --tls-dir=/etc/flagship/tls
            - --state-dir=/var/lib/flagship-witness
            - --metrics-bind-address=:8080
            - --health-probe-bind-address=:8081
          ports:
            - name: fleet
              containerPort: 9990
            - name: metrics
              containerPort: 8080
            - name: health
              containerPort: 8081
          # Checks that the process responds and each fleet's voter is running.
          livenessProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # Ready once the voting records are loaded. A missing certificate does not count: an unready pod is removed
          # from its Service, and the other fleets would lose their witness.
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          # No CPU limit: to its peers, a throttled witness looks frozen.
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
            limits:
              # Enough for the default of --max-fleets.
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: tls
              mountPath: /etc/flagship/tls
              readOnly: true
            - name: state
              mountPath: /var/lib/flagship-witness
      volumes:
        # The Secret is optional: without it the witness waits, and logs the command that creates it.
        - name: tls
          secret:
            secretName: flagship-tls
            optional: true
            defaultMode: 288 # 0440
        - name: state
          persistentVolumeClaim:
            claimName: flagship-witness-state
---
# For members that connect to the witness. You do not need it if the witness can reach the members in --fleet: one
# direction is enough. If the address is stable, advertise it with --service-address.
apiVersion: v1
kind: Service
metadata:
  name: flagship-witness
  namespace: flagship-witness
  labels:
    app.kubernetes.io/name: flagship-witness
spec:
  type: LoadBalancer
  selector:
    app.kubernetes.io/name: flagship-witness
  ports:
    - name: fleet
      port: 9990
      targetPort: fleet
