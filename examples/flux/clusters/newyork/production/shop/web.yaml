apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: newyork.production.shop.web
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: flux-system}
  path: ./apps/shop/web
  interval: 10m
  retryInterval: 30s
  targetNamespace: shop-production
  dependsOn:
    - name: newyork.flagship
    - name: newyork.production.shop
  components:
    - ../../../base/keep-data
    - ../../../environments/production
    - ../../../overlays/newyork
    - ../../../overlays/newyork/environments/production
  wait: true
  timeout: 5m
  prune: true
  postBuild:
    substitute:
      CLUSTER: newyork
      ENVIRONMENT: production
      APP: web
      DATABASE_URL: postgres://db.newyork.example.com/shop
  patches:
    # This member bootstraps the fleet. Never copy this patch to another member, or both may run the payload.
    - target: {kind: MultiCluster}
      patch: '[{"op": "add", "path": "/spec/ready", "value": true}]'
