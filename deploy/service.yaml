# Exposes the daemon to other clusters. `flagship install` and the chart include this Service. install.yaml does not, so
# that you can create your own with `kubectl expose`.
apiVersion: v1
kind: Service
metadata:
  name: multi-cluster-service
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
    control-plane: controller-manager
spec:
  type: LoadBalancer
  selector:
    control-plane: controller-manager
  ports:
    - name: fleet
      port: 9990
      protocol: TCP
      targetPort: 9990
