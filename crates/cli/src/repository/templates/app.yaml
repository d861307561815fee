apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# Resources listed here are applied in every cluster. Those in payload.yaml run only on the leader.
resources:
  - multicluster.yaml
# These copy payload.yaml into the MultiCluster, so that Flux waits for the daemon to validate each change.
configMapGenerator:
  - name: payload
    files: [text=payload.yaml]
    options:
      annotations: {config.kubernetes.io/local-config: "true"}
replacements:
  - source: {kind: ConfigMap, name: payload, fieldPath: data.text}
    targets:
      - select: {kind: MultiCluster}
        fieldPaths: [spec.payload]
