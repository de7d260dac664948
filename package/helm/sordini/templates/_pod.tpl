{{/* What the pods of nodes and Jobs share. */}}

{{- define "sordini.podFields" -}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch"
  "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- if not .Values.platformAssignsUser -}}
  {{- $_ := merge $context (dict "runAsUser" 1000 "runAsGroup" 1000 "fsGroup" 1000) -}}
{{- end -}}
# A service named kafka-... would add variables that look like configuration keys.
enableServiceLinks: false
securityContext: {{ include "sordini.override" (list $context .Values.podSecurityContext) }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- end }}

{{- define "sordini.containerFields" -}}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true
  "capabilities" (dict "drop" (list "ALL")) -}}
image: {{ include "sordini.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{ include "sordini.override" (list $context .Values.containerSecurityContext) }}
{{- end }}

{{/* The first map with the fields of the second. Unlike `merge`, it keeps false, 0 and null. */}}
{{- define "sordini.override" -}}
{{- range $key, $value := last . }}{{ $_ := set (first $) $key $value }}{{ end -}}
{{ toJson (first .) }}
{{- end }}

{{/* The Secrets that are mounted below /etc/sordini, by directory. */}}
{{- define "sordini.secrets" -}}
{{- range $directory, $secret := dict
  "admin" .Values.sasl.adminSecret
  "client" (include "sordini.clientSecret" .)
  "config" .Values.configSecret
  "external" (and (.Values.external).type .Values.external.tlsSecret)
  "http" (include "sordini.tokenSecret" .)
  "store" (.Values.tieredStorage | default dict).caSecret
  "tls" .Values.tls.secret }}
{{- with $secret }}
{{ $directory }}: {{ . | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* The volume of such a Secret, from its directory, its name and whether it is optional. */}}
{{- define "sordini.secretVolume" -}}
- name: {{ index . 0 }}
  secret:
    secretName: {{ index . 1 | quote }}
    optional: {{ index . 2 }}
    defaultMode: 288 # 0440
    {{- if eq (index . 0) "store" }}
    items: [{key: ca.crt, path: ca.crt}]
    {{- end }}
{{- end }}

{{/* The variables that follow POD_NAME and POD_INDEX. */}}
{{- define "sordini.env" -}}
{{- $store := .Values.tieredStorage | default dict -}}
{{- $vendor := get (dict "s3" "AWS" "az" "AZURE" "gs" "GOOGLE") (trunc 2 (toString $store.url)) -}}
# A backslash in `config` or in `configSecret` is no escape.
- {name: SORDINI_LITERAL_VALUES, value: "true"}
- {name: SAFE_STOP_SECONDS, value: {{ int .Values.safeStopSeconds | quote }}}
{{- if include "sordini.clientSecret" . }}
- {name: SORDINI_COMMAND_CONFIG, value: /etc/sordini/client/client.properties}
{{- else if .Values.sasl.adminSecret }}
- {name: SORDINI_COMMAND_CONFIG, value: /tmp/client.properties}
{{- end }}
{{- with $store.region }}
- {name: AWS_REGION, value: {{ . | quote }}}
{{- end }}
{{- with $store.account }}
- {name: AZURE_STORAGE_ACCOUNT, value: {{ . | quote }}}
{{- end }}
{{- with $store.endpoint }}
- name: {{ $vendor }}_{{ eq $vendor "AWS" | ternary "ENDPOINT_URL" "STORAGE_ENDPOINT" }}
  value: {{ . | quote }}
- {name: {{ $vendor }}_ALLOW_HTTP, value: {{ hasPrefix "http://" . | quote }}}
{{- end }}
{{- if $store.caSecret }}
- {name: {{ $vendor }}_CA_BUNDLE, value: /etc/sordini/store/ca.crt}
{{- end }}
{{- range .Values.extraEnv }}
- {{ toJson . }}
{{- end }}
{{ include "sordini.config" . | trim }}
{{- end }}

{{/* For the chart's ServiceAccounts: the nodes may pull the image with that of the namespace. */}}
{{- define "sordini.inheritedPullSecrets" -}}
{{- $account := .Values.serviceAccountName | default "default" | toString -}}
{{- if not (or .Values.image.pullSecrets .Values.platformAssignsUser) -}}
{{- with (lookup "v1" "ServiceAccount" .Release.Namespace $account).imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}
