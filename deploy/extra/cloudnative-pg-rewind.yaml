# The additional permissions for spec.database.autoRewind. Apply to the MultiCluster's namespace:
#   kubectl apply -n NAMESPACE -f cloudnative-pg-rewind.yaml
#
# With this Role, anyone who can edit a MultiCluster in the namespace can run commands in its pods, through a preset of their
# own. If the MultiCluster uses a ServiceAccount for its payload, bind that one instead of the daemon's.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-vip-multi-cluster-cloudnative-pg-rewind
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
rules:
  # To run pg_rewind in the halted instance. `edit` has this too.
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
  # With several instances: to have the operator recreate the others from the rewound one. `edit` has this too.
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-multi-cluster-cloudnative-pg-rewind
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kube-vip-multi-cluster-cloudnative-pg-rewind
subjects:
  - kind: ServiceAccount
    name: kube-vip-multi-cluster-controller-manager
    namespace: kube-vip-multi-cluster-system
