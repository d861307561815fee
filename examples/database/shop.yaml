# A database and its application as they run before Flagship: nothing here knows of another cluster.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: db
spec:
  instances: 1 # or at least 3
  imageName: ghcr.io/cloudnative-pg/postgresql:15
  resources: {requests: {cpu: 200m}}
  storage: {size: 2Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      terminationGracePeriodSeconds: 3
      containers:
        - name: shop
          image: ghcr.io/cloudnative-pg/postgresql:15
          command: [sh, -c, "trap exit TERM; while :; do psql -c 'select now()'; sleep 10; done & wait"]
          resources: {requests: {cpu: 50m}}
          env:
            - {name: PGHOST, value: db-rw}
            - {name: PGUSER, value: app}
            - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: db-app, key: password}}}
