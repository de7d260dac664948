{{- include "sordini.checkValues" . }}
{{- $name := include "sordini.name" . }}
{{- $secrets := include "sordini.secrets" . | fromYaml }}
{{- $store := .Values.tieredStorage | default dict }}
{{- $external := .Values.external | default dict }}
{{- $locates := or .Values.rackLabel $external.type }}
{{- $scheme := empty .Values.http.tls | ternary "HTTP" "HTTPS" }}
{{- $selector := dict "matchLabels" (include "sordini.selector" . | fromYaml) }}
{{- $labels := merge (include "sordini.labels" . | fromYaml) (.Values.podLabels | default dict) }}
{{- if and (hasPrefix "az" (toString $store.url)) .Values.serviceAccountName }}
  {{- /* AKS gives a workload identity only to pods with this label. */}}
  {{- $_ := set $labels "azure.workload.identity/use" "true" }}
{{- end }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
{{- if eq .Values.antiAffinity "preferred" }}
  {{- $term = dict "weight" 100 "podAffinityTerm" $term }}
{{- else if ne .Values.antiAffinity "required" }}
  {{- fail "antiAffinity: expected required or preferred" }}
{{- end }}
{{- $affinity := dict "podAntiAffinity"
  (dict (print .Values.antiAffinity "DuringSchedulingIgnoredDuringExecution") (list $term)) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "sordini.labels" . | nindent 4 }}
    sordini/revision: {{ include "sordini.revision" . | quote }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node is ready before the others run, so pods must not wait for each other.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector: {{ toJson $selector }}
  # A cluster's template does not depend on `replicas`, so scaling restarts no pod.
  template:
    metadata:
      labels: {{- toYaml $labels | nindent 8 }}
      annotations: {{- toYaml .Values.podAnnotations | nindent 8 }}
    spec:
      {{- include "sordini.podFields" . | nindent 6 }}
      # The wait for the stop lease, the broker's own 30 s, and a margin.
      terminationGracePeriodSeconds: {{ add .Values.safeStopSeconds 75 }}
      {{- with .Values.serviceAccountName | default (and $locates $name) }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      automountServiceAccountToken: false
      affinity: {{ include "sordini.override" (list $affinity .Values.affinity) }}
      topologySpreadConstraints:
        {{- if and .Values.rackLabel (not .Values.topologySpreadConstraints) }}
        - topologyKey: {{ .Values.rackLabel | quote }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {{ toJson $selector }}
        {{- else }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- end }}
      {{- if $locates }}
      initContainers:
        - name: locate
          {{- include "sordini.containerFields" . | nindent 10 }}
          command: [sordini, kubernetes, locate, /tmp]
          args:
            - --machine=$(MACHINE)
            {{- with .Values.rackLabel }}
            - --rack-label={{ . }}
            {{- end }}
            {{- if $external.type }}
            - --service={{ $name }}-external-$(POD_INDEX)
            {{- if $external.host }}
            - {{ print "--host=" $external.host | replace "{id}" "$(POD_INDEX)" | quote }}
            {{- else if $external.addressType }}
            - --address-type={{ $external.addressType }}
            {{- else if eq $external.type "NodePort" }}
            - --host=$(MACHINE_IP)
            {{- end }}
            {{- end }}
          env:
            - name: POD_INDEX
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: MACHINE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            # A changed Service may have another address, which only a new pod looks up.
            - name: SERVICE_DIGEST
              {{- $fields := list $external.type $external.nodePort $external.annotations
                $external.serviceSpec }}
              value: {{ compact $fields | toJson | sha256sum | trunc 8 | quote }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
      {{- end }}
      containers:
        - name: sordini
          {{- include "sordini.containerFields" . | nindent 10 }}
          command:
            - bash
            - -c
            - |
              {{- .Files.Get "files/configure.sh" | trim | nindent 14 }}
              {{- if and .Values.sasl.adminSecret (not .Values.clientSecret) }}
              {{- include "sordini.login" . | nindent 14 }}
              while sleep 5; do write_login; done &
              {{- end }}
              set --
              if [ "$POD_INDEX" -ge {{ include "sordini.founders" . }} ]; then
                set -- --peers "$POD_INDEX@$POD_NAME.{{ include "sordini.domain" . }}:9093" \
                  --join {{ regexReplaceAll "[0-9]+@" (include "sordini.voters" .) "" }}
              fi
              exec $run --launch $config "$@"
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: peers, containerPort: 9093}
            - {name: http, containerPort: 9080}
            {{- if $external.type }}
            - {name: external, containerPort: 9094}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_INDEX
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            # These three are for `kubectl exec`.
            - name: SORDINI_HTTP_TOKEN
              valueFrom:
                secretKeyRef: {name: {{ $secrets.http | quote }}, key: token}
            - name: SORDINI_HTTP_METRICS_TOKEN
              valueFrom:
                secretKeyRef:
                  name: {{ $secrets.http | quote }}
                  key: metrics-token
                  optional: true
            - name: SORDINI_BROKER
              value: $(POD_NAME).{{ include "sordini.domain" . }}:9092
            - {name: SORDINI_IDLE_WHEN_DECOMMISSIONED, value: "true"}
            {{- include "sordini.env" . | nindent 12 }}
          {{- with compact (list .Values.configSecret $store.credentialsSecret) }}
          envFrom:
            {{- range . }}
            - secretRef: {name: {{ . | quote }}}
            {{- end }}
          {{- end }}
          # The port is closed while a node waits to join, and once it is decommissioned. A restart
          # would help neither.
          startupProbe:
            httpGet: {path: /health, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 6
            failureThreshold: 999999
          # Not /ready: restarting a node does not bring back its peers.
          livenessProbe:
            httpGet: {path: /health, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 6
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /ready, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 6
            failureThreshold: 3
          {{- if ne (include "sordini.founders" .) "1" }}
          # Only for an image without the stop lease.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - >-
                    grep -q ^controlled.shutdown.wait.ms= /tmp/server.properties ||
                    ! sordini health --timeout 5 ||
                    sordini cluster check --can-stop "$POD_INDEX" --allow-unavoidable
                    --timeout 5 --wait "$SAFE_STOP_SECONDS"
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/sordini}
            - {name: tmp, mountPath: /tmp}
            {{- range $directory, $_ := $secrets }}
            - {name: {{ $directory }}, mountPath: /etc/sordini/{{ $directory }}, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        # The start script writes the configuration here, passwords included.
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
        {{- range $directory, $secret := $secrets }}
        {{- include "sordini.secretVolume" (list $directory $secret false) | nindent 8 }}
        {{- end }}
        {{- if $locates }}
        # Only the init container gets a token.
        - name: account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size | quote }}}
