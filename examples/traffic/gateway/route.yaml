# Apply in every cluster, outside the payload. Both backends follow the lead, so the weights apply everywhere.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: web
spec:
  parentRefs: [{name: web}]
  hostnames: [web.example.com]
  rules:
    - backendRefs:
        - {name: web, port: 80, weight: 90}
        - {name: canary, port: 80, weight: 10}
