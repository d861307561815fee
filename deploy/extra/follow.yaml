# RBAC permissions for spec.follow. Apply to the MultiCluster's namespace: kubectl apply -n NAMESPACE -f follow.yaml
#
# They are not in `edit` or the default installation: writing EndpointSlices allows sending a gateway's traffic to any
# address, bypassing network policies. With this Role, anyone who can edit a MultiCluster in the namespace can do that.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-vip-multi-cluster-follow
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-multi-cluster-follow
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kube-vip-multi-cluster-follow
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
