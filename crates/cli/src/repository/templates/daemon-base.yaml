# install.yaml is the output of `flagship install`. Regenerate it to change the image or to upgrade.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - install.yaml
