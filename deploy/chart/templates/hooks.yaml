# `helm test`: the CRD is served, all replicas are ready, and the Service has an address.
apiVersion: v1
kind: Pod
metadata:
  name: flagship-test
  namespace: kube-vip-multi-cluster-system
  labels: {{ .Values.podLabels | default dict | toJson }}
  annotations:
    helm.sh/hook: test
spec:
  {{- include "flagship.hookPod" . | nindent 2 }}
      args: [install, --verify]
---
# Blocks `helm uninstall` while a MultiCluster exists: without the daemon, its payload keeps running while another
# cluster starts a second copy. Helm's error shows this pod's name, so the name says what to do.
apiVersion: v1
kind: Pod
metadata:
  name: flagship-delete-multiclusters-first
  namespace: kube-vip-multi-cluster-system
  labels: {{ .Values.podLabels | default dict | toJson }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- include "flagship.hookPod" . | nindent 2 }}
      args: [uninstall, --check]
---
# Both hooks have read-only access.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-vip-multi-cluster-hooks
  namespace: kube-vip-multi-cluster-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kube-vip-multi-cluster-hooks
rules:
  - apiGroups: [kube-vip.io]
    resources: [multiclusters]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kube-vip-multi-cluster-hooks
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: kube-vip-multi-cluster-hooks}
subjects:
  - {kind: ServiceAccount, name: kube-vip-multi-cluster-hooks, namespace: kube-vip-multi-cluster-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-multi-cluster-hooks
  namespace: kube-vip-multi-cluster-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects:
  - {kind: ServiceAccount, name: kube-vip-multi-cluster-hooks, namespace: kube-vip-multi-cluster-system}
{{- /* `lookup` finds nothing in `helm template`, whose output may be applied with its hooks as ordinary objects. */}}
{{- if lookup "v1" "Namespace" "" "kube-system" }}
---
# Removes the guard's signing key, which the daemon creates: Helm replaces it with this Secret, then deletes that.
apiVersion: v1
kind: Secret
metadata:
  name: flagship-guard-key
  namespace: kube-vip-multi-cluster-system
  annotations:
    helm.sh/hook: post-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
{{- end }}
