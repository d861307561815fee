# The Prometheus of one cluster. It needs the permissions in rbac.yaml, and deploy/observability/rules.yaml beside this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
  external_labels:
    cluster: newyork # unique for each cluster
rule_files: [rules.yaml]
scrape_configs:
  # Scrape each replica directly: only a member's active replica has that member's series.
  - job_name: flagship
    kubernetes_sd_configs:
      - role: pod
        namespaces:
          names: [kube-vip-multi-cluster-system]
    relabel_configs:
      - action: keep
        source_labels:
          - __meta_kubernetes_pod_label_app_kubernetes_io_name
          - __meta_kubernetes_pod_container_port_name
          - __meta_kubernetes_pod_phase
        regex: flagship;metrics;Running
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: pod
