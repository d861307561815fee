# Lets the daemon set a PersistentVolume to Retain during a move, and bind it again when the payload returns. That protects
# data from controllers that delete PVCs themselves (docs/payload.md).
#
# It is not part of the default installation: whoever may patch PersistentVolumes can bind any of them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kube-vip-multi-cluster-volumes
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
rules:
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kube-vip-multi-cluster-volumes
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kube-vip-multi-cluster-volumes
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
