# kubectl apply -k deploy
#
# To use another image, write your own kustomization.yaml:
#
#   resources: [PATH-OR-URL-OF/deploy]
#   images: [{name: flagship, newName: REGISTRY/flagship, newTag: TAG}]
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# Keep this order. The CRD is last so that `kubectl delete` removes it after the daemon has lost its permissions, and no
# payload is deleted with its MultiCluster. Still, do not uninstall that way: 30 s after the daemon is gone, another
# member starts a second copy of the payload (docs/install.md).
sortOptions:
  order: fifo
resources:
  - namespace.yaml
  - rbac.yaml
  - manager.yaml
  - guard.yaml
  - crds/multiclusters.yaml
