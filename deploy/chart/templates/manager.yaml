{{/* Generated from the manifests in deploy: UPDATE=1 cargo test --test chart */}}
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: kube-vip-multi-cluster
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
value: 100000000
description: Keeps the Flagship failover daemon from being preempted by its payloads.
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kube-vip-multi-cluster-controller-manager
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
    control-plane: controller-manager
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      control-plane: controller-manager
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  minReadySeconds: 10
  template:
    metadata:
      labels:
{{- with .Values.podLabels }}
{{- toYaml . | nindent 8 }}
{{- end }}
        app.kubernetes.io/name: flagship
        app.kubernetes.io/part-of: kube-vip-multi-cluster
        control-plane: controller-manager
      annotations:
{{- with .Values.podAnnotations }}
{{- toYaml . | nindent 8 }}
{{- end }}
        kubectl.kubernetes.io/default-container: manager
    spec:
      serviceAccountName: kube-vip-multi-cluster-controller-manager
      priorityClassName: kube-vip-multi-cluster
      terminationGracePeriodSeconds: 40
      enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.affinity }}
      affinity: {{ toJson . }}
{{- end }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              control-plane: controller-manager
          matchLabelKeys:
            - pod-template-hash
      tolerations:
{{- range .Values.tolerations }}
        - {{ toJson . }}
{{- end }}
        - key: node.kubernetes.io/not-ready
          operator: Exists
          effect: NoExecute
          tolerationSeconds: 5
        - key: node.kubernetes.io/unreachable
          operator: Exists
          effect: NoExecute
          tolerationSeconds: 5
      securityContext: {{ include "flagship.podSecurityContext" . }}
      containers:
        - name: manager
          image: {{ include "flagship.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - run
            - --leader-elect
            - --health-probe-bind-address=:8081
            - --metrics-bind-address=:8080
{{- with (.Values.cluster).name }}
            - {{ print "--cluster-name=" . | quote }}
{{- end }}
{{- with (.Values.cluster).address }}
            - {{ print "--cluster-address=" . | quote }}
{{- end }}
{{- range (.Values.cluster).peers }}
            - {{ print "--peer=" . | quote }}
{{- end }}
{{- with (.Values.lockdown).defaultServiceAccount }}
            - {{ print "--default-service-account=" . | quote }}
{{- end }}
{{- range (.Values.lockdown).allowedHookURLs }}
            - {{ print "--allow-hook-url=" . | quote }}
{{- end }}
{{- range .Values.extraArgs }}
            - {{ quote . }}
{{- end }}
          env:
            - name: POD_UID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.uid
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: FLAGSHIP_LEASE_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - name: fleet
              containerPort: 9990
            - name: metrics
              containerPort: 8080
            - name: health
              containerPort: 8081
            - name: guard
              containerPort: 9991
              protocol: UDP
          livenessProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          securityContext: {{ include "flagship.securityContext" . }}
          volumeMounts:
            - name: tls
              mountPath: /etc/flagship/tls
              readOnly: true
      volumes:
        - name: tls
          projected:
            defaultMode: 292 # 0444
            sources:
              - secret:
                  name: flagship-tls
                  optional: true
              - secret:
                  name: flagship-cluster-tls
                  optional: true
                  items:
                    - {key: ca.crt, path: cluster/ca.crt}
                    - {key: tls.crt, path: cluster/tls.crt}
                    - {key: tls.key, path: cluster/tls.key}
                    - {key: trust.crt, path: cluster/trust.crt}
                    - {key: crl.pem, path: cluster/crl.pem}
{{- range .Values.extraFleets }}
              - secret:
                  name: {{ quote .secretName }}
                  optional: true
                  items:
                    - {key: ca.crt, path: {{ printf "%s/%s/ca.crt" .callsign .member | quote }}}
                    - {key: tls.crt, path: {{ printf "%s/%s/tls.crt" .callsign .member | quote }}}
                    - {key: tls.key, path: {{ printf "%s/%s/tls.key" .callsign .member | quote }}}
                    - {key: trust.crt, path: {{ printf "%s/%s/trust.crt" .callsign .member | quote }}}
                    - {key: crl.pem, path: {{ printf "%s/%s/crl.pem" .callsign .member | quote }}}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kube-vip-multi-cluster-controller-manager
  namespace: kube-vip-multi-cluster-system
  labels:
    app.kubernetes.io/name: flagship
    app.kubernetes.io/part-of: kube-vip-multi-cluster
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      control-plane: controller-manager
