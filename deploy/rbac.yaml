# What the daemon may do. No wildcards, and no rights on anybody's workloads or Secrets but where a payload may run.
#
# Everywhere: its own objects (a MultiCluster may live in any namespace), their Events, and the addresses of Services
# (spec.serviceRef). In its own namespace: the Leases of its replicas. In the namespaces of payloads: the built-in role
# `edit`, given by one RoleBinding for each; the one below is for `default`. For another namespace:
#
#   kubectl create rolebinding kube-vip-multi-cluster-payloads --namespace NAMESPACE --clusterrole=edit \
#     --serviceaccount=kube-vip-multi-cluster-system:kube-vip-multi-cluster-controller-manager
#
# Not a ClusterRoleBinding: with `edit` in kube-system one can impersonate its ServiceAccounts, read its Secrets and
# run pods there, which is as much as being an administrator.
#
# `edit` covers Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods, Services, Ingresses, NetworkPolicies,
# ConfigMaps, Secrets, PersistentVolumeClaims and more, and the kinds of operators that add theirs to it. For other
# kinds see deploy/extra/payload-kinds.yaml. `flagship check` names what is missing.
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
  # Members: watched; patched for the finalizer and to take an operator's annotation off once it is obeyed.
  - apiGroups: [kube-vip.io]
    resources: [multiclusters]
    verbs: [get, list, watch, patch]
  # The status is also the member's durable memory: votes, terms, the fleet's configuration.
  - apiGroups: [kube-vip.io]
    resources: [multiclusters/status]
    verbs: [get, patch]
  # Needed where the API server guards owner references (OwnerReferencesPermissionEnforcement).
  - apiGroups: [kube-vip.io]
    resources: [multiclusters/finalizers]
    verbs: [update]
  # What happened, for `kubectl describe`.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # spec.serviceRef: the address of the Service in front of the daemon, which may be in any namespace.
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch]
  # Mode Quorum with many fleets: a stop is tried again when something changes that could refuse it.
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
  # Whether the only API server runs on one node with the daemon, and whether the classes are there that a payload names.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get]
  - apiGroups: [networking.k8s.io]
    resources: [ingressclasses]
    verbs: [get]
  # Whether a PVC with a volumeName would bind here.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
  # The preflight, which also lists nodes: with a node autoscaler, missing capacity is only a warning.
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
# A CronJob is given the time of its last run in another cluster, so that a move loses no run. `edit` lacks this
# permission. Added to `edit`, it holds only where that role is bound, and whoever has it can already start any run.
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
  # Of several replicas, one acts for a member. With list and watch, one Lease per replica is renewed for all members.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, delete]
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
---
# Payloads of MultiClusters in `default`. Delete it if there are none, and bind the namespaces that have some.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-multi-cluster-payloads
  namespace: default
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
