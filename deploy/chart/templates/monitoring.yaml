{{- define "flagship.monitoringMetadata" -}}
name: flagship
namespace: kube-vip-multi-cluster-system
labels: {{ merge (dict "app.kubernetes.io/name" "flagship") (.labels | default dict) | toJson }}
{{- end }}

{{- with .Values.monitoring }}
{{- if and .podMonitor .serviceMonitor }}
{{- fail "every replica would be scraped twice: set only one of monitoring.podMonitor and monitoring.serviceMonitor" }}
{{- end }}
{{- if .podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "flagship.monitoringMetadata" . | nindent 2 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: flagship
      control-plane: controller-manager
  podMetricsEndpoints:
    - port: metrics
      interval: 15s
{{- end }}
{{- if .serviceMonitor }}
---
# Metrics have no authentication, so they stay off the fleet's load balancer.
apiVersion: v1
kind: Service
metadata:
  name: flagship-metrics
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  selector:
    control-plane: controller-manager
  ports:
    - name: metrics
      port: 8080
      targetPort: metrics
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "flagship.monitoringMetadata" . | nindent 2 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: flagship
      app.kubernetes.io/component: metrics
  endpoints:
    - port: metrics
      interval: 15s
{{- end }}
{{- if .rules }}
{{- $rules := $.Files.Get "rules.yaml" | fromYaml }}
{{- $alertLabels := .alertLabels | default dict }}
{{- range $rules.groups }}
{{- range .rules }}
{{- if .alert }}
{{- $_ := mergeOverwrite .labels $alertLabels }}
{{- end }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "flagship.monitoringMetadata" . | nindent 2 }}
spec: {{- toYaml $rules | nindent 2 }}
{{- end }}
{{- end }}
