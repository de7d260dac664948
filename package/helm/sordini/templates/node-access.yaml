{{- /* What the init container reads. */}}
{{- $name := include "sordini.name" . }}
{{- $roles := dict }}
{{- if (.Values.external).type }}
  {{- $_ := set $roles "Role" (dict "name" $name "resource" "services") }}
{{- end }}
{{- if or .Values.rackLabel (.Values.external).addressType }}
  {{- $unique := printf "sordini:%s:%s" .Release.Namespace $name }}
  {{- $_ := set $roles "ClusterRole" (dict "name" $unique "resource" "nodes") }}
{{- end }}
{{- if and $roles (not .Values.serviceAccountName) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "sordini.labels" . | nindent 4 }}
{{- include "sordini.inheritedPullSecrets" . }}
{{- end }}
{{- range $kind, $role := $roles }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ $role.name }}
  labels: {{- include "sordini.labels" $ | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [{{ $role.resource }}], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $role.name }}
  labels: {{- include "sordini.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $role.name | quote }}}
subjects:
  - kind: ServiceAccount
    name: {{ $.Values.serviceAccountName | default $name | quote }}
    namespace: {{ $.Release.Namespace | quote }}
{{- end }}
