# Apply in both clusters, outside the payload.
#
# The Service that clients use. It has no selector, because the daemon routes it to the leader's database.
apiVersion: v1
kind: Service
metadata:
  name: db-leader
spec:
  ports:
    - {name: postgres, port: 5432, targetPort: 5432}
---
# This cluster's copy, for the other cluster's replica and clients. In a cloud, use an internal load balancer.
apiVersion: v1
kind: Service
metadata:
  name: db-local
spec:
  type: LoadBalancer
  selector: {cnpg.io/cluster: db, cnpg.io/instanceRole: primary}
  ports:
    - {name: postgres, port: 5432}
