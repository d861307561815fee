# The daemon's RBAC permissions. There are no wildcards, and no access to workloads or Secrets outside payload
# namespaces and its own.
#
# Cluster-wide: MultiClusters, their Events, and Service addresses (spec.serviceRef). In its own namespace: Leases, the
# guard's key, and listing pods. In each payload namespace: the built-in role `edit`, through a RoleBinding. This file
# binds `default`. To add a namespace:
#
#   kubectl create rolebinding kube-vip-multi-cluster-payloads --namespace NAMESPACE --clusterrole=edit \
#     --serviceaccount=kube-vip-multi-cluster-system:kube-vip-multi-cluster-controller-manager
#
# Do not use a ClusterRoleBinding: `edit` in kube-system allows impersonating its ServiceAccounts, reading its Secrets
# and running pods there, which amounts to cluster-admin.
#
# `edit` covers Deployments, StatefulSets, DaemonSets, Jobs, CronJobs, Pods, Services, Ingresses, NetworkPolicies,
# ConfigMaps, Secrets, PVCs and more, plus the custom resources that operators aggregate into it. For other kinds, see
# deploy/extra/payload-kinds.yaml. `flagship check` lists missing permissions.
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
  # patch sets the finalizer and removes a command annotation once it has been carried out.
  - apiGroups: [kube-vip.io]
    resources: [multiclusters]
    verbs: [get, list, watch, patch]
  # The status also persists the member's votes, terms and fleet configuration.
  - apiGroups: [kube-vip.io]
    resources: [multiclusters/status]
    verbs: [get, patch]
  # Required by the OwnerReferencesPermissionEnforcement admission plugin.
  - apiGroups: [kube-vip.io]
    resources: [multiclusters/finalizers]
    verbs: [update]
  # Events, shown by `kubectl describe`.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # spec.serviceRef: the address of the Service in front of the daemon, which may be in any namespace.
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch]
  # In Quorum mode with many fleets, the daemon repeats its dry run of a stop when a policy or role changes.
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
  # To detect that the only API server shares a node with the daemon, and that classes used by a payload are missing.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get]
  - apiGroups: [networking.k8s.io]
    resources: [ingressclasses]
    verbs: [get]
  # To check that a PVC with a volumeName would bind.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
  # To detect a node autoscaler: with one, missing capacity is only a warning in the preflight.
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
# Lets the daemon carry a CronJob's last run time over from another cluster, so that a failover skips no run. It is
# aggregated into `edit`, so it applies only where that role is bound, to subjects that can already start Jobs.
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
  # Leases select the active replica for each member. With list and watch, a replica renews one Lease for all members.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, delete]
  # The key that signs the guard's permits. RBAC cannot restrict create to a name.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [flagship-guard-key]
    verbs: [get]
  # To find the daemon's own image, which guarded pods copy the guard from.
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
---
# For payloads in `default`. Delete this binding if you have none there, and bind the namespaces that you use.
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
