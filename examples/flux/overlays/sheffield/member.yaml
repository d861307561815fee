# Settings shared by all members in sheffield.
apiVersion: kube-vip.io/v1alpha1
kind: MultiCluster
metadata:
  name: any
spec:
  serviceAddress: "172.18.100.200:9990"
  rank: 5
