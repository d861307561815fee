# The tenant's resources in every cluster and environment. Add its quotas and its users' RBAC here.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - daemon-rights.yaml
