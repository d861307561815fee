apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: newyork.flagship
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: flux-system}
  path: ./overlays/newyork/daemon
  interval: 10m
  retryInterval: 30s
  wait: true
  timeout: 5m
  # The daemon must outlive its MultiClusters. `flagship uninstall` removes it.
  prune: false
  deletionPolicy: Orphan
