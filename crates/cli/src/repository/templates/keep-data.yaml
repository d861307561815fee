# Flux never prunes these kinds, even when their app is removed. The daemon also keeps them if they are in a payload.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: (Namespace|PersistentVolume|PersistentVolumeClaim|VolumeSnapshot|VolumeSnapshotContent|CustomResourceDefinition)
    patch: |
      kind: any
      metadata:
        name: any
        annotations:
          kustomize.toolkit.fluxcd.io/prune: disabled
