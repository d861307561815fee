# A witness as a Deployment in a third cluster, which needs nothing else of Flagship: docs/witness.md. Before it:
#
#   flagship pki add-member --fleet federation --member witness --out pki --namespace flagship-witness
#   kubectl apply -f witness.yaml && kubectl apply -f pki/witness/secret.yaml
#
# Change --callsign and --fleet below, or replace both by --cluster-name. The image is that of the daemon.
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
# What it voted. It has to survive the node, so that a volume on the node itself (hostPath, emptyDir, local) is not
# enough; and it must not be restored from a snapshot or a backup.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: flagship-witness-state
  namespace: flagship-witness
  labels:
    app.kubernetes.io/name: flagship-witness
spec:
  # One node at a time. Where the storage class has it, ReadWriteOncePod is better still.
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
  # Never more: two witnesses with one record would be two voters with one name. The lock in the state directory refuses
  # the second, and so does the fleet.
  replicas: 1
  # The old pod ends before the new one starts.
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
      # A Service named `flagship` would appear as FLAGSHIP_… settings.
      enableServiceLinks: false
      # SIGTERM takes up to 4 s.
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # So that it may write its state and read its key, which others on the node may not.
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
            # Members of the fleet that can be dialled from here; without this flag they have to dial the witness.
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
          # Healthy: the process answers, and each node runs.
          livenessProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # Ready: its records were read. It does not depend on certificates: a pod that is not ready is taken out of its
          # Service, and the fleets that have theirs would lose their witness.
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          # No limit on CPU: throttling looks like a pause to the rest of the fleet.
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
        # Optional: without it the witness waits, and its log says which command makes it.
        - name: tls
          secret:
            secretName: flagship-tls
            optional: true
            defaultMode: 288 # 0440
        - name: state
          persistentVolumeClaim:
            claimName: flagship-witness-state
---
# For members that dial the witness. Not needed if --fleet names members that can be dialled from here: one direction is
# enough. With an address that stays, tell the members of it: --service-address.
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
