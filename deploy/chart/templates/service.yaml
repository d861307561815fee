{{/* Generated from the manifests in deploy: UPDATE=1 cargo test --test chart */}}
apiVersion: v1
kind: Service
metadata:
{{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
{{- end }}
  name: multi-cluster-service
  namespace: kube-vip-multi-cluster-system
  labels:
{{- with .Values.service.labels }}
{{- toYaml . | nindent 4 }}
{{- end }}
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
    control-plane: controller-manager
spec:
{{- with .Values.service.loadBalancerIP }}
  loadBalancerIP: {{ toJson . }}
{{- end }}
{{- with .Values.service.loadBalancerClass }}
  loadBalancerClass: {{ toJson . }}
{{- end }}
{{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
{{- end }}
{{- with .Values.service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ toJson . }}
{{- end }}
  type: {{ .Values.service.type }}
  selector:
    control-plane: controller-manager
  ports:
    - name: fleet
      port: 9990
      protocol: TCP
      targetPort: 9990
{{- with .Values.service.nodePort }}
      nodePort: {{ toJson . }}
{{- end }}
