# The daemon of this cluster. Patch its Service here to give it the address set in ../member.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../../base/daemon
patches:
  - path: certificates.yaml
    target: {kind: Deployment, name: kube-vip-multi-cluster-controller-manager}
