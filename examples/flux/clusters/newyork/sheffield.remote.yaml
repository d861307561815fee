# sheffield has no Flux. Its Kustomizations live in this cluster and are applied with its kubeconfig.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: sheffield.remote
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: flux-system}
  path: ./clusters/sheffield
  interval: 10m
  retryInterval: 30s
  prune: true
  patches:
    - target: {group: kustomize.toolkit.fluxcd.io, kind: Kustomization}
      patch: |
        - op: add
          path: /spec/kubeConfig
          value: {secretRef: {name: sheffield-kubeconfig}}
