# A restored founder does not remember its fleet, and would lead alone if it reached no peer.
apiVersion: v1
kind: ConfigMap
metadata:
  name: no-founder
  namespace: velero
data:
  rules.yaml: |
    version: v1
    resourceModifierRules:
    - conditions:
        groupResource: multiclusters.kube-vip.io
      mergePatches:
      - patchData: '{"spec": {"ready": false}}'
