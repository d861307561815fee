# RBAC permissions for spec.election.fencing: AdmissionPolicy, with which the API server rejects writes from a daemon
# that froze and was replaced. Apply this file only if a MultiCluster uses fencing; its Fenced condition reports the
# result.
#
# It is not part of the default installation: permission to write admission policies allows blocking any request, and
# RBAC cannot restrict `create` by name. For each such MultiCluster the daemon writes one policy and one binding, named
# flagship.NAMESPACE.NAME, which match only its own writes to labelled objects.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kube-vip-multi-cluster-fencing
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
rules:
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
    verbs: [get, list, create, patch, delete]
  # The CRD owns the policies, so they are garbage collected with it.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [multiclusters.kube-vip.io]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kube-vip-multi-cluster-fencing
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kube-vip-multi-cluster-fencing
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
