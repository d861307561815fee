apiVersion: v1
kind: ConfigMap
metadata:
  name: payload
data:
  payload.yaml: |
    # Declared here, it is kept when the lead moves. As part of the Database it would be deleted.
    apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: db}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
    ---
    apiVersion: example.com/v1alpha1
    kind: Database
    metadata: {name: db}
    spec: {volume: db}
