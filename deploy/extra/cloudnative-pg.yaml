# RBAC permissions for spec.database with the preset cloudnative-pg. Apply to the MultiCluster's namespace:
#   kubectl apply -n NAMESPACE -f cloudnative-pg.yaml
#
# With this Role, anyone who can edit a MultiCluster in the namespace can change its Clusters. If the MultiCluster uses a
# ServiceAccount for its payload, bind that one instead of the daemon's.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-vip-multi-cluster-cloudnative-pg
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
rules:
  # To change the role. Add resourceNames to allow only one database.
  - apiGroups: [postgresql.cnpg.io]
    resources: [clusters]
    verbs: [get, patch]
  # The remaining rules are also in `edit`. To ask an instance for its replication status.
  - apiGroups: [""]
    resources: [pods/proxy]
    verbs: [get]
  # To halt a primary even while the operator is down.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, delete]
  # To found a new database, whose first Job waits for a copy of the other cluster.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-multi-cluster-cloudnative-pg
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kube-vip-multi-cluster-cloudnative-pg
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
