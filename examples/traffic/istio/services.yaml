# Replaces the Services in examples/follow: other clusters come in through the east-west gateway.
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  ports:
    - {name: http, port: 80, targetPort: 15443}
---
apiVersion: v1
kind: Service
metadata:
  name: web-local
spec:
  type: ClusterIP
  selector: {app: web}
  ports:
    - {name: http, port: 8080, targetPort: 80}
