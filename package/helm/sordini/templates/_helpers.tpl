{{/*
`helm upgrade --reuse-values` takes the defaults of the earlier chart, so every template must work
without the values that were added since.
*/}}

{{/* Short enough for the suffixes of pods, services and revision labels. */}}
{{- define "sordini.name" -}}
{{- $suffix := ternary "" "-sordini" (contains "sordini" .Release.Name) -}}
{{- print .Release.Name $suffix | trunc 50 | trimSuffix "-" -}}
{{- end }}

{{- define "sordini.selector" -}}
app.kubernetes.io/name: sordini
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "sordini.labels" -}}
{{- $own := dict
  "app.kubernetes.io/version" .Chart.AppVersion "app.kubernetes.io/managed-by" .Release.Service -}}
{{ merge (include "sordini.selector" . | fromYaml) $own (.Values.commonLabels | default dict)
  | toYaml }}
{{- end }}

{{/* The Jobs' pods must not count as nodes. */}}
{{- define "sordini.jobSelector" -}}
app.kubernetes.io/name: sordini-job
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Names an upgrade. Under `helm template`, only the values tell two apart. */}}
{{- define "sordini.revision" -}}
{{ list .Values .Chart.Version .Release.Revision | toJson | sha256sum | trunc 8 }}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "sordini.domain" -}}
{{ include "sordini.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "sordini.image" -}}
{{- $image := .Values.image -}}
{{- $digest := $image.digest | default "" | toString -}}
{{- $tag := $image.tag | default .Chart.AppVersion -}}
{{- if kindIs "float64" $tag -}}
{{- /* As JSON, since Helm would print a date such as 20260131 with an exponent. */ -}}
{{- $tag = toJson $tag -}}
{{- end -}}
{{- if and $digest (not (regexMatch "^[a-z0-9]+:[0-9a-f]{32,}$" $digest)) -}}
{{- fail "image.digest: expected sha256: and 64 hexadecimal digits" -}}
{{- end -}}
{{ required "set image.repository to your image" $image.repository }}:
{{- $tag }}{{ with $digest }}@{{ . }}{{ end }}
{{- end }}

{{- define "sordini.founders" -}}
{{- $founders := int .Values.founders -}}
{{- $replicas := int .Values.replicas -}}
{{- if or (lt $founders 1) (and (ne $replicas 0) (lt $replicas $founders)) -}}
{{- fail "founders: expected at least 1, and no more than replicas unless that is 0" -}}
{{- else if and (eq $founders 1) (eq $replicas 2) -}}
{{- fail "replicas: a single broker grows to at least 3, since 2 nodes tolerate no failure" -}}
{{- end -}}
{{- /* A lone founder that lost its volume would found a second cluster. */ -}}
{{ and (eq $founders 1) (gt $replicas 1) | ternary 3 $founders }}
{{- end }}

{{- define "sordini.voters" -}}
{{- range $id := include "sordini.founders" . | int | until -}}
{{ if $id }},{{ end }}{{ $id }}@{{ include "sordini.name" $ }}-{{ $id }}.
{{- include "sordini.domain" $ }}:9093
{{- end -}}
{{- end }}

{{/* The security protocol of the client listener. */}}
{{- define "sordini.protocol" -}}
{{ if .Values.sasl.mechanisms }}SASL_{{ end }}
{{- if .Values.tls.secret }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* The Secret with client.properties, if one is needed. */}}
{{- define "sordini.clientSecret" -}}
{{- if .Values.clientSecret -}}
{{ .Values.clientSecret }}
{{- else if and .Values.sasl.mechanisms (not .Values.sasl.adminSecret) -}}
{{- fail "sasl.mechanisms needs clientSecret or sasl.adminSecret, with which the pods log in" -}}
{{- else if and .Values.tls.secret (not .Values.sasl.adminSecret) -}}
{{ include "sordini.name" . }}-client
{{- end -}}
{{- end }}

{{- define "sordini.tokenSecret" -}}
{{ .Values.http.tokenSecret | default (print (include "sordini.name" .) "-http") }}
{{- end }}

{{/* The enabled mechanisms that take a password, separated by spaces. */}}
{{- define "sordini.passwordMechanisms" -}}
{{ join "," .Values.sasl.mechanisms | upper | nospace | splitList ","
  | compact | join " " | replace "OAUTHBEARER" "" | replace "  " " " | trim }}
{{- end }}

{{/* The client.properties of the pods, unless clientSecret has one. It lacks the password. */}}
{{- define "sordini.clientProperties" -}}
security.protocol={{ include "sordini.protocol" . }}
{{- if .Values.tls.secret }}
ssl.truststore.location=/etc/sordini/tls/ca.crt
{{- $keys := pick (.Values.config | default dict)
  "ssl.client.auth" "listener.name.client.ssl.client.auth" }}
{{- if values $keys | join "," | lower | contains "required" }}
{{- if .Values.tls.keystore }}
ssl.keystore.location=/etc/sordini/tls/{{ .Values.tls.keystore }}
{{- else }}
ssl.certificate.location=/etc/sordini/tls/tls.crt
ssl.key.location=/etc/sordini/tls/tls.key
{{- end }}
{{- end }}
{{- end }}
{{- if .Values.sasl.adminSecret }}
sasl.mechanism={{ include "sordini.passwordMechanisms" . | splitList " " | first }}
sasl.username=admin
{{- end }}
{{- end }}

{{/* Shell commands that write those properties with the password. */}}
{{- define "sordini.login" -}}
export SORDINI_COMMAND_CONFIG=/tmp/client.properties
write_login() {
  echo {{ include "sordini.clientProperties" . | squote }} > /tmp/login
  {{- if .Values.sasl.adminSecret }}
  echo "sasl.password=$(cat /etc/sordini/admin/password)" >> /tmp/login
  {{- end }}
  cmp -s /tmp/login $SORDINI_COMMAND_CONFIG || mv /tmp/login $SORDINI_COMMAND_CONFIG
}
write_login
{{- end }}
