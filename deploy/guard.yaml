# Guarded pods (spec.election.guard) ask the daemon for their permits here. They store the ClusterIP, so deleting or
# recreating this Service stops them.
apiVersion: v1
kind: Service
metadata:
  name: flagship-guard
  namespace: kube-vip-multi-cluster-system
  # No name or control-plane label: selectors for the daemon's other Services must not match this one.
  labels:
    app.kubernetes.io/component: guard
    app.kubernetes.io/part-of: kube-vip-multi-cluster
spec:
  type: ClusterIP
  # The active replica must stay reachable when its kubelet fails, and while it terminates.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: flagship
    control-plane: controller-manager
  ports:
    - name: guard
      port: 9991
      protocol: UDP
      targetPort: 9991
