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
{{ include "sordini.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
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

{{- define "sordini.voters" -}}
{{- $founders := int .Values.founders -}}
{{- $replicas := int .Values.replicas -}}
{{- if or (lt $founders 1) (and (ne $replicas 0) (lt $replicas $founders)) -}}
{{- fail "founders: expected at least 1, and no more than replicas unless that is 0" -}}
{{- else if and (eq $founders 1) (gt $replicas 1) -}}
{{- fail "founders: 1 is a single broker, which no node can join" -}}
{{- end -}}
{{- range $id := until $founders -}}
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
{{- if and .Values.sasl.mechanisms (not .Values.clientSecret) -}}
{{- fail "sasl.mechanisms needs clientSecret, with which a terminating pod checks the cluster" -}}
{{- else if .Values.clientSecret -}}
{{ .Values.clientSecret }}
{{- else if .Values.tls.secret -}}
{{ include "sordini.name" . }}-client
{{- end -}}
{{- end }}

{{/* All broker configuration, as the variables that the image's start script reads. */}}
{{- define "sordini.config" -}}
{{- $tls := "/etc/sordini/tls" -}}
{{- $peers := ternary "PLAINTEXT" "SSL" (empty .Values.tls.secret) -}}
{{- $own := dict
  "node.id" "$(POD_INDEX)"
  "log.dirs" "/var/lib/sordini/data"
  "listeners" "CLIENT://:9092,CONTROLLER://:9093"
  "advertised.listeners" (printf "CLIENT://$(POD_NAME).%s:9092" (include "sordini.domain" .))
  "listener.security.protocol.map"
    (printf "CLIENT:%s,CONTROLLER:%s" (include "sordini.protocol" .) $peers)
  "controller.listener.names" "CONTROLLER"
  "controller.quorum.voters" (include "sordini.voters" .) -}}
{{- with .Values.sasl.mechanisms -}}
  {{- $_ := set $own "sasl.enabled.mechanisms" (join "," .) -}}
{{- end -}}
{{- if .Values.tls.secret -}}
  {{- $_ := set $own "ssl.truststore.location" (print $tls "/ca.crt") -}}
  {{- if .Values.tls.keystore -}}
    {{- $_ := set $own "ssl.keystore.location" (print $tls "/" .Values.tls.keystore) -}}
  {{- else -}}
    {{- $class := "org.apache.kafka.common.config.provider.DirectoryConfigProvider" -}}
    {{- $_ := set $own "config.providers" "dir" -}}
    {{- $_ := set $own "config.providers.dir.class" $class -}}
    {{- $_ := set $own "ssl.keystore.key" (printf "${dir:%s:tls.key}" $tls) -}}
    {{- $_ := set $own "ssl.keystore.certificate.chain" (printf "${dir:%s:tls.crt}" $tls) -}}
  {{- end -}}
{{- end -}}
{{- $store := .Values.tieredStorage | default dict -}}
{{- if compact (values $store) -}}
  {{- if not (regexMatch "^(s3|az|gs)://" (toString $store.url)) -}}
    {{- fail "tieredStorage.url: expected s3://BUCKET/PREFIX, or the same with az:// or gs://" -}}
  {{- else if and $store.region (not (hasPrefix "s3://" $store.url)) -}}
    {{- fail "tieredStorage.region: only s3:// has one" -}}
  {{- else if and $store.account (not (hasPrefix "az://" $store.url)) -}}
    {{- fail "tieredStorage.account: only az:// has one" -}}
  {{- end -}}
  {{- $_ := set $own "remote.log.storage.system.enable" "true" -}}
  {{- $_ := set $own "remote.log.storage.url" $store.url -}}
{{- end -}}
{{- range $key, $value := .Values.config -}}
  {{- if hasKey $own $key -}}
    {{- fail (printf "config: the chart sets %s itself" $key) -}}
  {{- else if or (kindIs "map" $value) (kindIs "slice" $value) -}}
    {{- fail (printf "config.%s: expected one value; with --set, write dots as \\." $key) -}}
  {{- else if kindIs "float64" $value -}}
    {{- /* A values file has only floats, which are exact below 2^53. */ -}}
    {{- if eq $value (float64 "9223372036854775807") -}}
      {{- $value = "9223372036854775807" -}}
    {{- else if ge (maxf $value (mulf $value -1)) (float64 "9007199254740992") -}}
      {{- fail (printf "config.%s: quote it, since Helm rounds a number this large" $key) -}}
    {{- end -}}
  {{- end -}}
  {{- /* As JSON, since Helm would print a large number with an exponent. */ -}}
  {{- $_ := set $own $key (ternary $value (toJson $value) (kindIs "string" $value)) -}}
{{- end -}}
{{- range $key, $value := $own }}
- name: KAFKA_{{ $key | replace "_" "__" | replace "-" "___" | replace "." "_" | upper }}
  value: {{ $value | quote }}
{{- end -}}
{{- end }}
