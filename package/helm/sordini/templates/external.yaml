{{- if (.Values.external).type }}
{{- $name := include "sordini.name" . }}
{{- $external := .Values.external }}
{{- /* A stopped cluster keeps the addresses of its founders. */}}
{{- $nodes := max .Values.replicas .Values.founders | int | until | toStrings }}
{{- range $offset, $id := prepend $nodes "bootstrap" }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-external{{ if $offset }}-{{ $id }}{{ end }}
  labels: {{- include "sordini.labels" $ | nindent 4 }}
  annotations: {{ $external.annotations | default dict | toJson | replace "{id}" $id }}
spec:
  type: {{ $external.type }}
  selector: {{- include "sordini.selector" $ | nindent 4 }}
  {{- if $offset }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  # A terminating node serves its clients until it gets the stop lease.
  publishNotReadyAddresses: true
  {{- end }}
  ports:
    - name: external
      port: 9094
      targetPort: external
      {{- with $external.nodePort }}
      nodePort: {{ add . $offset }}
      {{- end }}
  {{- with $external.serviceSpec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
{{- end }}
