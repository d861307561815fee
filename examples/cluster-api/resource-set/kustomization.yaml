# For the management cluster. `flagship install` generates daemon.yaml, and `flagship pki` creates pki/.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: default # the Clusters' namespace
resources: [sets.yaml]
generatorOptions:
  disableNameSuffixHash: true
configMapGenerator:
- name: flagship-daemon
  files: [daemon.yaml]
secretGenerator:
- name: flagship-production
  type: addons.cluster.x-k8s.io/resource-set
  files: [certificate=pki/production/secret.yaml, member=production.yaml]
- name: flagship-staging
  type: addons.cluster.x-k8s.io/resource-set
  files: [certificate=pki/staging/secret.yaml, member=staging.yaml]
