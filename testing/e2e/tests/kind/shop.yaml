# The application that adoption.rs protects.
apiVersion: v1
kind: ConfigMap
metadata: {name: shop}
data: {CLUSTER: shop}
---
apiVersion: v1
kind: Secret
metadata: {name: shop}
stringData: {PASSWORD: hunter2}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: shop}
spec:
  storageClassName: manual
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec:
  type: NodePort
  selector: {app: shop}
  ports: [{port: 80, targetPort: 8080, nodePort: 30080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 2
  progressDeadlineSeconds: 45
  selector: {matchLabels: {app: shop}}
  template:
    metadata:
      labels: {app: shop}
      annotations: {release: first}
    spec:
      containers:
        - name: shop
          image: WEB_IMAGE
          imagePullPolicy: Never
          args: [serve]
          envFrom: [{configMapRef: {name: shop}}, {secretRef: {name: shop}}]
          readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
          lifecycle: {preStop: {sleep: {seconds: 2}}}
          resources: {requests: {cpu: 10m}}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: shop}}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: shop}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: shop}
  minReplicas: 2
  maxReplicas: 4
