# For a MultiCluster in a namespace where Argo CD accepts Applications.
apiVersion: v1
kind: ConfigMap
metadata:
  name: payload
data:
  payload.yaml: |
    apiVersion: argoproj.io/v1alpha1
    kind: Application
    metadata:
      name: db
      finalizers: [resources-finalizer.argocd.argoproj.io]
    spec:
      project: default
      source: {repoURL: "https://git.example.com/apps.git", path: db}
      destination: {name: in-cluster, namespace: default}
      syncPolicy:
        automated: {prune: true, selfHeal: true}
