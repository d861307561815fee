{{/* Generated from the manifests in deploy: UPDATE=1 cargo test --test chart */}}
{{- range (.Values.follow).namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  namespace: {{ quote . }}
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
  namespace: {{ quote . }}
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
{{- end }}
