apiVersion: v2
name: flagship
description: Fails a workload over between Kubernetes clusters
type: application
version: 0.1.0
appVersion: 0.1.0
# The -0 also accepts versions such as v1.30.2-eks-1552ad0.
kubeVersion: ">=1.27.0-0"
keywords: [failover, multi-cluster, kube-vip]
