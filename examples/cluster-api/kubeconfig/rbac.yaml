# For every management cluster: the gate reads the Cluster. clusterctl move does not move roles.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: flagship-clusters
  namespace: default
rules:
- apiGroups: [cluster.x-k8s.io]
  resources: [clusters]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: flagship-clusters
  namespace: default
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: flagship-clusters}
subjects:
- {kind: ServiceAccount, name: kube-vip-multi-cluster-controller-manager, namespace: kube-vip-multi-cluster-system}
