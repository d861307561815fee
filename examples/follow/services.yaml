# Apply in every cluster, outside the payload: both Services stay when the lead moves.
#
# The Service that clients use. It has no selector, because the daemon writes its endpoints.
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  ports:
    - name: http
      port: 80
      targetPort: 8080 # the port of web-local's load balancer in the other clusters
---
# Routes to this cluster's pods, for local and remote clients. In a cloud, use an internal load balancer.
apiVersion: v1
kind: Service
metadata:
  name: web-local
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
    - {name: http, port: 8080, targetPort: 80}
