{{/* Generated from the manifests in deploy: UPDATE=1 cargo test --test chart */}}
apiVersion: v1
kind: Service
metadata:
  name: flagship-guard
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/component: guard
    app.kubernetes.io/part-of: kube-vip-multi-cluster
spec:
  type: ClusterIP
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: flagship
    control-plane: controller-manager
  ports:
    - name: guard
      port: 9991
      protocol: UDP
      targetPort: 9991
