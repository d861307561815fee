# Settings shared by all members in production. Add spec.election or spec.health here.
apiVersion: kube-vip.io/v1alpha1
kind: MultiCluster
metadata:
  name: any
  labels:
    environment: production
