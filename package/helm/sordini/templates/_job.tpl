{{/* These take the chart's context in `root`, the Job's `step`, and its `hook` events if any. */}}

{{- define "sordini.jobLabels" -}}
{{- $own := set (include "sordini.jobSelector" .root | fromYaml) "sordini/job" .step -}}
{{ merge $own (include "sordini.labels" .root | fromYaml) | toYaml }}
{{- end }}

{{- define "sordini.jobAccessMetadata" -}}
metadata:
  name: {{ include "sordini.name" .root }}-{{ .step }}
  labels: {{- include "sordini.jobLabels" . | nindent 4 }}
  {{- with .hook }}
  annotations:
    helm.sh/hook: {{ . }}
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  {{- end }}
{{- end }}

{{/* Each Job has its own account. That of a hook is deleted once the hook has succeeded. */}}
{{- define "sordini.jobAccess" -}}
{{- $name := include "sordini.name" .root -}}
{{- $pods := list }}{{ $claims := list -}}
{{- /* A Role has no wildcards. This covers the removal of 32 nodes at once. */ -}}
{{- range add .root.Values.replicas 32 | int | until -}}
  {{- $pods = append $pods (printf "%s-%d" $name .) -}}
  {{- $claims = append $claims (printf "data-%s-%d" $name .) -}}
{{- end -}}
---
apiVersion: v1
kind: ServiceAccount
{{ include "sordini.jobAccessMetadata" . }}
{{- include "sordini.inheritedPullSecrets" .root }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "sordini.jobAccessMetadata" . }}
rules:
  {{- if eq .step "declare" }}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $name }}]}
  {{- else }}
  - {apiGroups: [""], resources: [pods, persistentvolumeclaims], verbs: [list]}
  - {apiGroups: [""], resources: [pods], verbs: [delete], resourceNames: {{ toJson $pods }}}
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [patch, delete]
    resourceNames: {{ toJson $claims }}
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ $name }}]
    verbs: [get, patch{{ if eq .step "prepare" }}, create, delete{{ end }}]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "sordini.jobAccessMetadata" . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-{{ .step }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-{{ .step }}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "sordini.jobAccessMetadata" . }}
spec:
  podSelector:
    matchLabels: {{- include "sordini.selector" .root | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # A new certificate is tried on the peer port.
    {{- $triesPeers := and (eq .step "prepare") .root.Values.tls.secret }}
    - ports: [{port: 9092}{{ if $triesPeers }}, {port: 9093}{{ end }}]
      from:
        - podSelector:
            matchLabels: {{- include "sordini.jobSelector" .root | nindent 14 }}
{{- end }}

{{- define "sordini.job" -}}
{{- $step := .step }}{{ $hook := .hook }}{{ $labels := include "sordini.jobLabels" . -}}
{{- with .root -}}
{{- $name := include "sordini.name" . -}}
{{- $revision := include "sordini.revision" . -}}
{{- $jobs := .Values.jobs | default dict -}}
{{- /* `prepare` must start without its Secrets, to say which are missing. */ -}}
{{- $isEarly := eq $step "prepare" -}}
{{- $secrets := include "sordini.secrets" . | fromYaml -}}
{{- if not .Values.clientSecret }}{{ $_ := unset $secrets "client" }}{{ end -}}
{{- with (.Values.tieredStorage | default dict).credentialsSecret -}}
  {{- $_ := set $secrets "credentials" . -}}
{{- end -}}
{{- $users := ne $step "rollout" | ternary (.Values.users | default dict) dict -}}
{{- range $index, $user := keys $users | sortAlpha -}}
  {{- $_ := set $secrets (print "user-" $index) (get $users $user).secret -}}
{{- end -}}
{{- $extra := dict -}}
{{- range $volume := deepCopy (.Values.extraVolumes | default list) -}}
  {{- with or .secret .configMap -}}
    {{- $_ := set . "optional" true }}{{ $_ := set $extra $volume.name $volume -}}
  {{- end -}}
{{- end -}}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name | trunc 45 }}-{{ $step }}-{{ $revision }}
  labels: {{- $labels | nindent 4 }}
    sordini/revision: {{ $revision | quote }}
  {{- with $hook }}
  annotations:
    helm.sh/hook: {{ . }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
  {{- end }}
spec:
  {{- if $hook }}
  backoffLimit: 0
  {{- end }}
  {{- if not (or $isEarly (include "sordini.isOnline" .)) }}
  # `kubectl apply` deletes nothing, and a return to these values must run this Job again.
  ttlSecondsAfterFinished: 300
  {{- else if $hook }}
  ttlSecondsAfterFinished: 86400
  {{- end }}
  podFailurePolicy:
    rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}]
  template:
    metadata:
      {{- /* A service mesh's sidecar would keep the pod from ever completing. */}}
      labels: {{ merge (fromYaml $labels) ($jobs.podLabels | default dict)
        (dict "sidecar.istio.io/inject" "false" "kuma.io/sidecar-injection" "disabled") | toJson }}
      annotations: {{ merge (dict) ($jobs.podAnnotations | default dict) (dict
        "linkerd.io/inject" "disabled" "consul.hashicorp.com/connect-inject" "false") | toJson }}
    spec:
      {{- include "sordini.podFields" . | nindent 6 }}
      serviceAccountName: {{ $name }}-{{ $step }}
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      affinity: {{ pick (.Values.affinity | default dict) "nodeAffinity" | toJson }}
      containers:
        - name: {{ $step }}
          {{- include "sordini.containerFields" . | nindent 10 }}
          command:
            - bash
            - -c
            - |
              {{- if not .Values.clientSecret }}
              {{- include "sordini.login" . | nindent 14 }}
              {{- end }}
              {{- if eq $step "declare" }}
              {{- include "sordini.declareScript" . | nindent 14 }}
              {{- else }}
              {{- include "sordini.upgradeScript" (list . $step $secrets) | nindent 14 }}
              {{- end }}
          env:
            - {name: POD_NAME, value: {{ $name }}-0}
            - {name: POD_INDEX, value: "0"}
            - name: SORDINI_BROKER
              {{- $peers := regexReplaceAll "[0-9]+@" (include "sordini.voters" .) "" }}
              value: {{ $peers | replace ":9093" ":9092" }}
            - name: SORDINI_STATEFUL_SET
              {{- $set := include (print .Template.BasePath "/statefulset.yaml") . | fromYaml }}
              value: {{ toJson $set | replace "$" "$$" | quote }}
            {{- include "sordini.env" . | nindent 12 }}
          envFrom:
            {{- range compact (list $secrets.config $secrets.credentials) }}
            - secretRef: {name: {{ . | quote }}, optional: {{ $isEarly }}}
            {{- end }}
          {{- $small := dict "requests" (dict "cpu" "10m" "memory" "64Mi")
            "limits" (pick ((.Values.resources).limits | default dict) "cpu" "memory") }}
          resources: {{ $jobs.resources | default $small | toJson }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: tmp, mountPath: /var/lib/sordini}
            {{- range $directory, $_ := $secrets }}
            - {name: {{ $directory }}, mountPath: /etc/sordini/{{ $directory }}, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            {{- if hasKey $extra .name }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
            {{- if eq $step "declare" }}
            - {name: definitions, mountPath: /etc/sordini/definitions}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
        {{- range $directory, $secret := $secrets }}
        {{- include "sordini.secretVolume" (list $directory $secret $isEarly) | nindent 8 }}
        {{- end }}
        {{- range $extra }}
        - {{ toJson . }}
        {{- end }}
        {{- if eq $step "declare" }}
        - {name: definitions, configMap: {name: {{ $name }}-definitions}}
        {{- end }}
{{- end }}
{{- end }}

{{/* Text that neither Kubernetes nor the shell expands. */}}
{{- define "sordini.shellWord" -}}
{{ toString . | replace "'" `'\''` | replace "$" "$$" | squote }}
{{- end }}

{{/* From the chart's context, the step, and the mounted Secrets. */}}
{{- define "sordini.upgradeScript" -}}
{{- $step := index . 1 }}{{ $secrets := deepCopy (index . 2) -}}
{{- with first . -}}
{{- /* The upgrade itself may create this one. */ -}}
{{- if not .Values.http.tokenSecret }}{{ $_ := unset $secrets "http" }}{{ end -}}
{{- if (.Values.external).type -}}
echo localhost:9094 > /tmp/address
{{ end -}}
{{ .Files.Get "files/configure.sh" | trim }}
{{- if not .Values.http.tokenSecret }}
echo http.token=generated-by-the-chart >> $config
{{- end }}
if ! is_current; then
  {{- if eq $step "prepare" }}
  {{- include "sordini.oldImageScript" . | nindent 2 }}
  {{- end }}
  echo "warning: this image is too old to check the configuration, or to replace broken pods"
  exit
fi
set --
{{- if eq $step "prepare" }}
{{- $entries := dict "admin" "password" "client" "client.properties" "http" "token" }}
{{- $users := .Values.users | default dict }}
{{- range $index, $user := keys $users | sortAlpha }}
{{- $_ := set $entries (print "user-" $index) ((get $users $user).key | default "password") }}
{{- end }}
{{- range $directory, $secret := $secrets }}
{{- /* Empty ones of these two are valid, and look like missing ones. */}}
{{- $mayBeEmpty := and (has $directory (list "config" "credentials"))
  (lookup "v1" "Secret" (first $).Release.Namespace (toString $secret)) }}
{{- if not $mayBeEmpty }}
{{- $entry := get $entries $directory }}
ls /etc/sordini/{{ $directory }}/{{ $entry | default "*" }} > /dev/null 2>&1 ||
  set -- "$@" --missing-secret {{ include "sordini.shellWord" $secret }}
  {{- with $entry }}" with the entry {{ . }}"{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- if contains "/charts/" .Template.BasePath }}
# The parent chart may be about to create them.
[ $# = 0 ] || exec sordini kubernetes {{ $step }}
{{- end }}
exec sordini kubernetes {{ $step }} --config $config "$@"
{{- if or .Values.podAnnotations .Values.serviceAccountName .Values.extraVolumes }} --partial
{{- end }}
{{- end }}
{{- end }}

{{- define "sordini.declareScript" -}}
set -eu
sordini kubernetes wait
{{- range $index, $user := keys (.Values.users | default dict) | sortAlpha }}
{{- $key := (get $.Values.users $user).key | default "password" }}
sordini user add -- {{ include "sordini.shellWord" $user }} \
  < /etc/sordini/user-{{ $index }}/{{ $key }}
{{- end }}
sordini definitions apply /etc/sordini/definitions/definitions.json --add-partitions --yes
{{- end }}
