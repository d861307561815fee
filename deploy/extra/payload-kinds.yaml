# Example RBAC permissions for payload kinds that `edit` does not cover. List only the kinds that your payloads contain;
# the daemon needs all of these verbs for each. To apply a Role, the daemon must hold every permission in it. Many
# operators already add their kinds to `edit` (label rbac.authorization.k8s.io/aggregate-to-edit).
#
# Cluster-scoped kinds, such as Namespaces and CRDs, need a ClusterRoleBinding instead, and the daemon's flag
# --allow-cross-namespace=true.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kube-vip-multi-cluster-payload-kinds
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
rules:
  - apiGroups: [""]
    resources: [resourcequotas, limitranges]
    verbs: [get, list, watch, create, update, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-multi-cluster-payload-kinds
  namespace: default
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kube-vip-multi-cluster-payload-kinds
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
