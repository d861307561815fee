# What cannot be recreated: a key that the application generates, and an address that the provider assigns. The Service with
# a floating address has to go.
apiVersion: v1
kind: Secret
metadata:
  name: master-key
  annotations: {example.org/generate: key}
---
apiVersion: v1
kind: Service
metadata:
  name: assigned
spec:
  type: LoadBalancer
  selector: {app: vault}
  ports: [{port: 443}]
---
apiVersion: v1
kind: Service
metadata:
  name: floating
spec:
  type: LoadBalancer
  loadBalancerIP: 192.0.2.7
  selector: {app: vault}
  ports: [{port: 443}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: vault
spec:
  selector:
    matchLabels: {app: vault}
  template:
    metadata:
      labels: {app: vault}
    spec:
      containers:
        - name: vault
          image: registry.example.org/vault:1
          envFrom: [{secretRef: {name: master-key}}]
