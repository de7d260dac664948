{{- $name := include "sordini.name" . }}
{{- $monitoring := .Values.monitoring | default dict }}
{{- $labels := merge (include "sordini.labels" . | fromYaml) ($monitoring.labels | default dict) }}
{{- if $monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "sordini.selector" . | nindent 6 }}
      sordini/service: nodes
  endpoints:
    - port: http
      path: /metrics
      authorization:
        credentials: {name: {{ include "sordini.tokenSecret" . | quote }}, key: metrics-token}
      {{- if .Values.http.tls }}
      scheme: https
      tlsConfig:
        ca: {secret: {name: {{ .Values.tls.secret | quote }}, key: ca.crt}}
        # Prometheus connects to addresses, and all pods share the certificate.
        serverName: {{ $name }}-0.{{ include "sordini.domain" . }}
      {{- end }}
      # The alerts need one job for each cluster, and instances that outlive a pod's address.
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ .Release.Namespace }}/{{ $name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if $monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- .Files.Get "files/alerts.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
