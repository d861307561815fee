# A MultiCluster in every cluster of the fleet. Per-cluster values come from the annotations on the cluster's Secret.
apiVersion: argoproj.io/v1alpha1
kind: ApplicationSet
metadata:
  name: federation
  namespace: argocd
spec:
  goTemplate: true
  goTemplateOptions: [missingkey=error]
  generators:
    - clusters:
        selector:
          matchLabels: {example.com/fleet: federation}
  # A mistyped label or a deleted ApplicationSet must not delete members, and with the last one the payload.
  syncPolicy:
    preserveResourcesOnDeletion: true
  template:
    metadata:
      name: "federation-{{ .nameNormalized }}"
    spec:
      project: default
      destination: {server: "{{ .server }}", namespace: default}
      source:
        repoURL: https://git.example.com/fleet.git
        targetRevision: HEAD
        path: examples/argo-cd/member
        helm:
          valuesObject:
            name: "{{ .nameNormalized }}"
            address: '{{ index .metadata.annotations "example.com/address" }}'
            rank: '{{ index .metadata.annotations "example.com/rank" }}'
      syncPolicy:
        automated: {prune: true, selfHeal: true}
        syncOptions: [ServerSideApply=true]
        # In a new cluster the CRD may not be installed yet.
        retry: {limit: 20, refresh: true}
