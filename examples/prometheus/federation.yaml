# A Prometheus outside the clusters, which federates them all. It needs deploy/observability/rules.yaml beside this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [rules.yaml]
scrape_configs:
  - job_name: flagship-federate
    metrics_path: /federate
    params:
      # Scraped series only. The rules are evaluated here again, over all clusters.
      match[]: ['{job="flagship",__name__=~"flagship_.+|up"}']
    honor_labels: true
    # Otherwise a lost cluster or a replaced pod seems to lead for five more minutes.
    honor_timestamps: false
    static_configs:
      - targets: ["172.18.100.100:9090", "172.18.100.200:9090"]
  # Remove this job if you have no witness.
  - job_name: flagship-witness
    static_configs:
      - targets: ["172.18.0.1:8080"]
        labels: {cluster: witness}
