# The peer port gives access to all data, and without TLS it has no authentication.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "sordini.name" . }}
  labels: {{- include "sordini.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "sordini.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9093}]
      from:
        - podSelector:
            matchLabels: {{- include "sordini.selector" . | nindent 14 }}
    {{- with .Values.allowedClients }}
    - ports: [{port: 9092}, {port: 9080}]
      from:
        - podSelector:
            matchLabels: {{- include "sordini.selector" $ | nindent 14 }}
        {{- toYaml . | nindent 8 }}
    {{- else }}
    - ports: [{port: 9092}, {port: 9080}]
    {{- end }}
    {{- if (.Values.external).type }}
    - ports: [{port: 9094}]
    {{- end }}
