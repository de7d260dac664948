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
{{- if .Values.http.tls -}}
  {{- $_ := required "http.tls needs tls.secret" .Values.tls.secret -}}
  {{- $_ := set $own "http.tls.enable" "true" -}}
{{- else if eq (toString (get (.Values.config | default dict) "http.tls.enable")) "true" -}}
  {{- fail "config: set http.tls in place of http.tls.enable, so that the probes use HTTPS" -}}
{{- end -}}
{{- if (.Values.external).type -}}
  {{- $key := "listener.security.protocol.map" -}}
  {{- $_ := set $own $key (print (get $own $key) ",EXTERNAL:" (include "sordini.protocol" .)) -}}
  {{- $_ := set $own "listeners" (print $own.listeners ",EXTERNAL://:9094") -}}
  {{- if .Values.external.tlsSecret -}}
    {{- $_ := required "external.tlsSecret needs tls.secret" .Values.tls.secret -}}
    {{- $prefix := "listener.name.external.ssl.keystore." -}}
    {{- $_ := set $own (print $prefix "key.location") "/etc/sordini/external/tls.key" -}}
    {{- $_ := set $own (print $prefix "certificate.location") "/etc/sordini/external/tls.crt" -}}
  {{- end -}}
{{- end -}}
{{- if .Values.sasl.adminSecret -}}
  {{- $all := include "sordini.passwordMechanisms" . -}}
  {{- $_ := required "sasl.adminSecret needs SCRAM or PLAIN in sasl.mechanisms" $all -}}
  {{- range $all | lower | splitList " " -}}
    {{- $_ := set $own (printf "listener.name.client.%s.sasl.jaas.config" .) (printf
      "org.apache.kafka.common.security.%sLoginModule required user_admin=%q;"
      (eq . "plain" | ternary "plain.Plain" "scram.Scram")
      "${chart:/etc/sordini/admin:password}") -}}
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
  {{- if or (hasKey $own $key) (and $.Values.rackLabel (eq $key "broker.rack")) -}}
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
{{- if and .Values.rackLabel (not (hasKey $own "replica.selector.class")) -}}
  {{- $class := "org.apache.kafka.common.replica.RackAwareReplicaSelector" -}}
  {{- $_ := set $own "replica.selector.class" $class -}}
{{- end -}}
{{- range $key, $value := $own }}
- name: KAFKA_{{ $key | replace "_" "__" | replace "-" "___" | replace "." "_" | upper }}
  value: {{ $value | quote }}
{{- end -}}
{{- end }}
