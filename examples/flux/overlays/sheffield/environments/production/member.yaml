# Peers that the members of production in sheffield connect to. Clusters added later connect to these members.
apiVersion: kube-vip.io/v1alpha1
kind: MultiCluster
metadata:
  name: any
spec:
  fleet:
    - "172.18.100.100:9990" # newyork
