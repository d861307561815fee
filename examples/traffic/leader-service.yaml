# Exposes /leader/CALLSIGN, in every cluster. It has no authentication: in a cloud, use an internal load balancer, or the
# type ClusterIP if only pods query it.
apiVersion: v1
kind: Service
metadata:
  name: multi-cluster-leader
  namespace: kube-vip-multi-cluster-system
spec:
  type: LoadBalancer
  selector:
    control-plane: controller-manager
  ports:
    - {name: health, port: 8081, targetPort: health}
