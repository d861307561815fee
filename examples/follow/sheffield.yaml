apiVersion: kube-vip.io/v1alpha1
kind: MultiCluster
metadata:
  name: sheffield
spec:
  callsign: federation
  rank: 5
  serviceAddress: 172.18.100.200
  fleet: [172.18.100.100]
  follow:
    - service: web
      local: web-local
      addresses: # web-local's load balancer in each cluster
        newyork: 172.18.100.101
        sheffield: 172.18.100.201
  payload: |
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: web, labels: {app: web}}
    spec:
      replicas: 2
      selector: {matchLabels: {app: web}}
      template:
        metadata: {labels: {app: web}}
        spec:
          containers:
          - {name: web, image: "nginx:1.28"}
