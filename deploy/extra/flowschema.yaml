# API Priority and Fairness for the daemon. By default it shares the workload-low level with all other ServiceAccounts,
# where a busy operator can delay its Lease renewals until a replica loses its Lease.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: kube-vip-multi-cluster-leases
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
spec:
  matchingPrecedence: 250
  priorityLevelConfiguration: {name: leader-election}
  distinguisherMethod: {type: ByUser}
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount: {name: kube-vip-multi-cluster-controller-manager, namespace: kube-vip-multi-cluster-system}
      resourceRules:
        - apiGroups: [coordination.k8s.io]
          resources: [leases]
          namespaces: [kube-vip-multi-cluster-system]
          verbs: [get, create, update]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: kube-vip-multi-cluster
  labels:
    app.kubernetes.io/part-of: kube-vip-multi-cluster
spec:
  matchingPrecedence: 950
  priorityLevelConfiguration: {name: workload-high}
  distinguisherMethod: {type: ByUser}
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount: {name: kube-vip-multi-cluster-controller-manager, namespace: kube-vip-multi-cluster-system}
      resourceRules:
        - apiGroups: ["*"]
          resources: ["*"]
          namespaces: ["*"]
          clusterScope: true
          verbs: ["*"]
