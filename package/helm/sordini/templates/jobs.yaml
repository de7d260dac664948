{{- /*
`prepare` runs before an upgrade, and may refuse it. `rollout` is no hook, since with --wait Helm
would run it only after the rolling update that it has to unblock. src/kubernetes has their code.
*/}}
{{- $declares := include "sordini.declares" . }}
{{- if include "sordini.hasJobs" . }}
{{- range $step, $hook := dict "prepare" "pre-upgrade,pre-rollback" "rollout" "" }}
{{- $job := dict "root" $ "step" $step "hook" $hook }}
{{ include "sordini.jobAccess" $job }}
{{ include "sordini.job" $job }}
{{- end }}
{{- if and $declares (int .Values.replicas) }}
{{- $job := dict "root" . "step" "declare" "hook" "post-install,post-upgrade" }}
{{ include "sordini.jobAccess" $job }}
{{ include "sordini.job" $job }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "sordini.name" . }}-definitions
  labels: {{- include "sordini.labels" . | nindent 4 }}
data:
  {{- $topics := dict }}
  {{- range $name, $topic := .Values.topics }}
    {{- $defaults := dict "partitions" -1 "replicas" -1 }}
    {{- $_ := set $topics $name (mergeOverwrite $defaults ($topic | default dict)) }}
  {{- end }}
  {{- $acls := list }}
  {{- range $acl := .Values.acls }}
    {{- $name := $acl.name | default (eq $acl.kind "cluster" | ternary "kafka-cluster" "") }}
    {{- range $acl.operations }}
      {{- $acls = append $acls (dict "principal" $acl.principal "operation" . "kind" $acl.kind
        "name" (required "acls: an entry needs a name, or \"*\"" $name) "allows" (not $acl.deny)
        "prefix" ($acl.prefix | default false) "host" ($acl.host | default "*")) }}
    {{- end }}
  {{- end }}
  {{- $all := dict "topics" $topics "acls" $acls "quotas" (.Values.quotas | default list) }}
  definitions.json: {{ toJson $all | quote }}
{{- end }}
{{- else if $declares }}
{{- fail "topics, users, acls and quotas need jobs.enabled" }}
{{- else }}
{{- with include "sordini.obstacle" . }}
{{- fail (print . ". With jobs.enabled=true, the chart scales, switches TLS and grows volumes.") }}
{{- end }}
{{- end }}
