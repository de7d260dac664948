{{/* Whether a release has Jobs, and what it cannot do without. No lookup needs a new right. */}}

{{/* Empty under `helm template`, which knows API groups but no kinds. */}}
{{- define "sordini.isOnline" -}}
{{ if .Capabilities.APIVersions.Has "apps/v1/StatefulSet" }}true{{ end }}
{{- end }}

{{/* What the last upgrade noted on the headless Service, which outlives the StatefulSet. */}}
{{- define "sordini.noted" -}}
{{- with lookup "v1" "Service" .Release.Namespace (print (include "sordini.name" .) "-nodes") -}}
jobs: {{ dig "annotations" "sordini/jobs" "" .metadata | eq "true" }}
nodes: {{ dig "annotations" "sordini/nodes" 0 .metadata }}
{{- end -}}
{{- end }}

{{- define "sordini.declares" -}}
{{ if or .Values.topics .Values.users .Values.acls .Values.quotas }}true{{ end }}
{{- end }}

{{/* Jobs need rights that an existing release may lack, so only a new one gets them unasked. */}}
{{- define "sordini.hasJobs" -}}
{{- $enabled := (.Values.jobs).enabled -}}
{{- if not (kindIs "bool" $enabled) -}}
  {{- $enabled = or (include "sordini.declares" .)
    (include "sordini.noted" . | fromYaml | dig "jobs" (include "sordini.isOnline" .)) -}}
{{- end -}}
{{ if $enabled }}true{{ end }}
{{- end }}

{{/* The number of nodes before this upgrade, even if they are stopped. */}}
{{- define "sordini.liveNodes" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "sordini.name" .) -}}
{{ ($live.spec).replicas | default (include "sordini.noted" . | fromYaml).nodes | int }}
{{- end }}

{{/* Kubernetes stores 1.5Gi as 1536Mi, so quantities are compared in bytes. */}}
{{- define "sordini.bytes" -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
{{- $factors := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{ toString . | trimSuffix $unit | mulf (get $factors $unit) | ceil | int64 }}
{{- end }}

{{- define "sordini.shrinkByHand" -}}
fewer replicas would take partitions offline: run `sordini cluster decommission` for the last
{{- " nodes, and list their IDs in the value `decommissioned`" -}}
{{- end }}

{{/* Why this upgrade would fail without Jobs, and how to do it by hand. Empty if it would not. */}}
{{- define "sordini.obstacle" -}}
{{- $name := include "sordini.name" . }}{{ $replicas := int .Values.replicas }}{{ $why := "" -}}
{{- range untilStep $replicas (include "sordini.liveNodes" . | int) 1 -}}
  {{- if and $replicas (not (toStrings $.Values.decommissioned | has (toString .))) -}}
    {{- $why = include "sordini.shrinkByHand" $ -}}
  {{- end -}}
{{- end -}}
{{- with $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
  {{- $pod := .spec.template.spec }}{{ $claim := (first .spec.volumeClaimTemplates).spec -}}
  {{- $voters := "" }}{{ $hadTls := false -}}
  {{- range $pod.containers }}{{ range .env -}}
    {{- if eq .name "KAFKA_CONTROLLER_QUORUM_VOTERS" }}{{ $voters = .value }}{{ end -}}
  {{- end }}{{ end -}}
  {{- range $pod.volumes }}{{ $hadTls = or $hadTls (eq .name "tls") }}{{ end -}}
  {{- $old := splitList "," $voters | len }}{{ $new := include "sordini.founders" $ | int -}}
  {{- $isRolling := and $replicas (or .spec.replicas .status.replicas) (gt $new 1) -}}
  {{- $size := $claim.resources.requests.storage -}}
  {{- $class := $.Values.storage.className | default "" | toString -}}
  {{- if and (ne $old $new) (gt $old 1) (or $replicas (ne $old 3) (ne $new 1)) -}}
    {{- $why = printf "founders cannot change: set founders=%d" $old -}}
  {{- else if and .status.readyReplicas (gt $old 1) (eq $old $new)
    (ne $voters (include "sordini.voters" $)) -}}
    {{- $why = "the nodes know each other by name: restore clusterDomain" -}}
  {{- else if and $isRolling (or (eq $old 1) (eq $hadTls (empty $.Values.tls.secret))) -}}
    {{- $why = "old and new pods could not talk to each other: first stop all with replicas=0" -}}
  {{- else if ne ($claim.storageClassName | default "") $class -}}
    {{- $why = "a volume cannot change its class: restore storage.className" -}}
  {{- else if ne (include "sordini.bytes" $size) (include "sordini.bytes" $.Values.storage.size) -}}
    {{- $why = print "a StatefulSet cannot resize volumes: keep storage.size=" $size ", or enlarge "
      "each claim and run `kubectl delete statefulset " $name " --cascade=orphan`" -}}
  {{- end -}}
{{- end -}}
{{ $why }}
{{- end }}

{{/* What `prepare` does with an image that lacks its command. */}}
{{- define "sordini.oldImageScript" -}}
refuse() { echo "$1. The Jobs need an image from 0.6.0 on." >&2; exit 1; }
{{- with include "sordini.obstacle" . }}
refuse {{ include "sordini.shellWord" . }}
{{- end }}
{{- with $replicas := int .Values.replicas }}
{{- if include "sordini.declares" $ }}
refuse "topics, users, acls and quotas cannot be applied"
{{- end }}
# A rollback and `helm template` look nothing up, but each pod has a name.
getent hosts kubernetes.default.svc.{{ $.Values.clusterDomain }}. > /dev/null ||
  refuse "the pods cannot be counted: check DNS and clusterDomain"
for id in $(seq {{ $replicas }} {{ add $replicas 31 }}); do
  [[ " {{ join " " $.Values.decommissioned }} " = *" $id "* ]] ||
    ! getent hosts {{ include "sordini.name" $ }}-$id.{{ include "sordini.domain" $ }}. ||
    refuse {{ include "sordini.shrinkByHand" $ | include "sordini.shellWord" }}
done
{{- end }}
{{- end }}
