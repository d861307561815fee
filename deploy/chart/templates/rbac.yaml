{{/* Generated from the manifests in deploy: UPDATE=1 cargo test --test chart */}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-vip-multi-cluster-controller-manager
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kube-vip-multi-cluster-controller-manager
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
rules:
  - apiGroups: [kube-vip.io]
    resources: [multiclusters]
    verbs: [get, list, watch, patch]
  - apiGroups: [kube-vip.io]
    resources: [multiclusters/status]
    verbs: [get, patch]
  - apiGroups: [kube-vip.io]
    resources: [multiclusters/finalizers]
    verbs: [update]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch]
  - apiGroups: [admissionregistration.k8s.io]
    resources:
      - mutatingwebhookconfigurations
      - validatingadmissionpolicies
      - validatingadmissionpolicybindings
      - validatingwebhookconfigurations
    verbs: [list, watch]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings, clusterroles, rolebindings, roles]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get]
  - apiGroups: [networking.k8s.io]
    resources: [ingressclasses]
    verbs: [get]
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [cluster-autoscaler-status]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kube-vip-multi-cluster-controller-manager
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kube-vip-multi-cluster-controller-manager
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kube-vip-multi-cluster-cronjob-status
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [batch]
    resources: [cronjobs/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-vip-multi-cluster-controller-manager
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, delete]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [flagship-guard-key]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-multi-cluster-controller-manager
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kube-vip-multi-cluster-controller-manager
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
{{- range .Values.namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-multi-cluster-payloads
  namespace: {{ quote . }}
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: edit
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
{{- end }}
