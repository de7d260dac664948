{{/* What values.schema.json cannot check, or cannot explain. */}}

{{/*
Values files may have keys of their own, such as YAML anchors, and earlier charts ignored those. So
they only get a warning, unless strictValues is set.
*/}}
{{- define "sordini.unknownValues" -}}
{{- $sections := dict
  "image" "repository tag digest pullPolicy pullSecrets"
  "tls" "secret keystore"
  "sasl" "mechanisms adminSecret"
  "http" "tls tokenSecret"
  "storage" "size className"
  "external" "type host addressType nodePort tlsSecret annotations serviceSpec"
  "monitoring" "serviceMonitor rules labels"
  "jobs" "enabled resources podLabels podAnnotations"
  "tieredStorage" "url region account endpoint credentialsSecret caSecret" -}}
{{- $others := regexSplit "\\s+" `global enabled replicas founders config configSecret clientSecret
  topics users acls quotas rackLabel decommissioned allowedClients safeStopSeconds
  serviceAccountName resources antiAffinity affinity topologySpreadConstraints nodeSelector
  tolerations priorityClassName clusterDomain commonLabels podLabels podAnnotations
  serviceAnnotations extraEnv extraVolumes extraVolumeMounts podSecurityContext
  containerSecurityContext platformAssignsUser strictValues` -1 -}}
{{- range $key, $value := .Values -}}
  {{- if hasKey $sections $key -}}
    {{- range $field, $given := $value | default dict -}}
      {{- $isKnown := get $sections $key | splitList " " | has $field -}}
      {{- if not (or $isKnown (kindIs "invalid" $given)) -}}
        {{- printf " %s.%s" $key $field -}}
      {{- end -}}
    {{- end -}}
  {{- else if not (or (kindIs "invalid" $value) (has $key $others)) -}}
    {{- print " " $key -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{- define "sordini.unknownValuesWithHints" -}}
{{- $ours := dict
  "replicaCount" "replicas" "persistence" "storage" "externalAccess" "external" "auth" "sasl"
  "storage.storageClass" "storage.className" "storage.storageClassName" "storage.className"
  "tls.secretName" "tls.secret" "tls.existingSecret" "tls.secret"
  "sasl.mechanism" "sasl.mechanisms" -}}
{{- range include "sordini.unknownValues" . | splitList " " | compact -}}
  {{- print " " . }}{{ with get $ours . }} (use {{ . }}){{ end -}}
{{- end -}}
{{- end }}

{{- define "sordini.checkValues" -}}
{{- with and .Values.strictValues (include "sordini.unknownValuesWithHints" .) -}}
  {{- fail (print "strictValues: the chart has no such values:" .) -}}
{{- end -}}
{{- range .Values.decommissioned -}}
  {{- if lt (int .) (int $.Values.replicas) -}}
    {{- fail (printf "decommissioned: lower replicas, or delete node %v's claim and entry" .) -}}
  {{- end -}}
{{- end -}}
{{- $external := .Values.external | default dict -}}
{{- if and $external.addressType (or $external.host (ne (toString $external.type) "NodePort")) -}}
  {{- fail "external.addressType needs the type NodePort, and no host" -}}
{{- end -}}
{{- if and (eq (toString $external.type) "LoadBalancer") $external.host -}}
  {{- if not (contains "{id}" $external.host) -}}
    {{- fail "external.host: each node has its own load balancer, so the host needs {id}" -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.users (not (contains "SCRAM" (include "sordini.passwordMechanisms" .))) -}}
  {{- fail "users: add SCRAM-SHA-512 or SCRAM-SHA-256 to sasl.mechanisms" -}}
{{- else if and .Values.sasl.adminSecret (.Values.users).admin -}}
  {{- fail "users.admin: that user's password is in sasl.adminSecret" -}}
{{- end -}}
{{- $authorizer := get (.Values.config | default dict) "authorizer.class.name" -}}
{{- if and .Values.acls (not $authorizer) -}}
  {{- fail (print "acls: nothing enforces them until config has authorizer.class.name: "
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer") -}}
{{- end -}}
{{- with $label := .Values.rackLabel -}}
  {{- $labels := dict -}}
  {{- range (lookup "v1" "Node" "" "").items }}{{ $_ := merge $labels .metadata.labels }}{{ end -}}
  {{- if and $labels (not (hasKey $labels $label)) -}}
    {{- fail (printf "rackLabel: no machine has the label %s" $label) -}}
  {{- end -}}
{{- end -}}
{{- end }}
