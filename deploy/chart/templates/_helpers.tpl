{{- define "flagship.image" -}}
{{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
{{- end }}

{{/* The defaults are here, not in values.yaml, so that they also apply to an upgrade with --reuse-values. */}}
{{- define "flagship.podSecurityContext" -}}
{{- $defaults := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{ mergeOverwrite $defaults (.Values.podSecurityContext | default dict) | toJson }}
{{- end }}

{{- define "flagship.securityContext" -}}
{{- $defaults := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{ mergeOverwrite $defaults (.Values.securityContext | default dict) | toJson }}
{{- end }}

{{/* The spec of a pod that runs one CLI command, up to its args. The image has no shell. */}}
{{- define "flagship.hookPod" -}}
serviceAccountName: kube-vip-multi-cluster-hooks
restartPolicy: Never
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with (.Values.affinity).nodeAffinity }}
affinity: {{ dict "nodeAffinity" . | toJson }}
{{- end }}
securityContext: {{ include "flagship.podSecurityContext" . }}
containers:
  - name: flagship
    image: {{ include "flagship.image" . }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    terminationMessagePolicy: FallbackToLogsOnError
    resources: {{ toJson .Values.resources }}
    securityContext: {{ include "flagship.securityContext" . }}
{{- end }}
