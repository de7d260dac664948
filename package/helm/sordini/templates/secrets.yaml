{{- $name := include "sordini.name" . }}
{{- if not .Values.http.tokenSecret }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace (print $name "-http") }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-http
  labels: {{- include "sordini.labels" . | nindent 4 }}
data:
  # An upgrade keeps the tokens.
  token: {{ dig "data" "token" (randAlphaNum 32 | b64enc) $existing | quote }}
  metrics-token: {{ dig "data" "metrics-token" (randAlphaNum 32 | b64enc) $existing | quote }}
{{- end }}
{{- if and (include "sordini.clientSecret" .) (not .Values.clientSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-client
  labels: {{- include "sordini.labels" . | nindent 4 }}
stringData:
  client.properties: |
    {{- include "sordini.clientProperties" . | nindent 4 }}
{{- end }}
