# Peers that the members of <environment> in <cluster> connect to. Clusters added later connect to these members.
apiVersion: kube-vip.io/v1alpha1
kind: MultiCluster
metadata:
  name: any
spec:
  fleet:
