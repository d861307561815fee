apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: <cluster>.<environment>.<tenant>
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: flux-system}
  path: ./tenants/<tenant>
  interval: 10m
  retryInterval: 30s
  targetNamespace: <tenant>-<environment>
  components:
    - ../../base/keep-data
  prune: true
  # Members that are removed with the tenant may still need its RBAC permissions and Secrets to stop their payloads.
  deletionPolicy: Orphan
  postBuild:
    substitute:
      CLUSTER: <cluster>
      ENVIRONMENT: <environment>
