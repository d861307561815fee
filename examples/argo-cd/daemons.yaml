# The daemon in every cluster of the fleet.
apiVersion: argoproj.io/v1alpha1
kind: ApplicationSet
metadata:
  name: flagship
  namespace: argocd
spec:
  goTemplate: true
  goTemplateOptions: [missingkey=error]
  generators:
    - clusters:
        selector:
          matchLabels: {example.com/fleet: federation}
  # A payload whose daemon is deleted keeps running while another cluster also starts it.
  syncPolicy:
    preserveResourcesOnDeletion: true
  template:
    metadata:
      name: "flagship-{{ .nameNormalized }}"
    spec:
      project: default
      destination: {server: "{{ .server }}", namespace: kube-vip-multi-cluster-system}
      source:
        repoURL: https://git.example.com/fleet.git
        targetRevision: HEAD
        path: deploy/chart
        helm:
          valuesObject:
            image: {repository: registry.example.com/flagship}
            service:
              loadBalancerIP: '{{ index .metadata.annotations "example.com/address" }}'
      syncPolicy:
        automated: {prune: true, selfHeal: true}
        syncOptions: [ServerSideApply=true]
