# Settings shared by all members in <cluster>.
apiVersion: kube-vip.io/v1alpha1
kind: MultiCluster
metadata:
  name: any
spec:
  serviceAddress: "<address>"
  rank: <rank>
