{{- $name := include "sordini.name" . }}
{{- $clientSecret := include "sordini.clientSecret" . }}
{{- /* With --reuse-values, a release from an older chart lacks it. */}}
{{- $store := .Values.tieredStorage | default dict }}
{{- $vendor := get (dict "s3" "AWS" "az" "AZURE" "gs" "GOOGLE") (trunc 2 (toString $store.url)) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "sordini.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node is ready before the others run, so pods must not wait for each other.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "sordini.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "sordini.labels" . | nindent 8 }}
        {{- if and (eq $vendor "AZURE") .Values.serviceAccountName }}
        # AKS gives a workload identity only to pods with this label.
        azure.workload.identity/use: "true"
        {{- end }}
      annotations: {{- toYaml .Values.podAnnotations | nindent 8 }}
    spec:
      # The hook's wait, one more attempt, and the broker's own 30 s.
      terminationGracePeriodSeconds: {{ add .Values.safeStopSeconds 75 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      automountServiceAccountToken: false
      # A service named kafka-... would add variables that look like configuration keys.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      imagePullSecrets: {{- toYaml .Values.image.pullSecrets | nindent 8 }}
      nodeSelector: {{- toYaml .Values.nodeSelector | nindent 8 }}
      tolerations: {{- toYaml .Values.tolerations | nindent 8 }}
      topologySpreadConstraints: {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "sordini.selector" . | nindent 18 }}
          {{- else if eq .Values.antiAffinity "preferred" }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "sordini.selector" . | nindent 20 }}
          {{- else }}
          {{- fail "antiAffinity: expected required or preferred" }}
          {{- end }}
      containers:
        - name: sordini
          image: {{ include "sordini.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          # Nothing here depends on `replicas`, so scaling restarts no pod. 0.0.0.0 serves IPv6 too.
          command:
            - sh
            - -c
            - |
              if [ "$POD_INDEX" -ge {{ int .Values.founders }} ]; then
                set -- --peers "$POD_INDEX@$POD_NAME.{{ include "sordini.domain" . }}:9093" \
                  --join {{ regexReplaceAll "[0-9]+@" (include "sordini.voters" .) "" }}
              fi
              exec /etc/kafka/docker/run serve --http 0.0.0.0:9080 "$@"
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: peers, containerPort: 9093}
            - {name: http, containerPort: 9080}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_INDEX
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: SORDINI_HTTP_TOKEN
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.http.tokenSecret | default (print $name "-http") }}
                  key: token
            - name: SORDINI_HTTP_METRICS_TOKEN
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.http.tokenSecret | default (print $name "-http") }}
                  key: metrics-token
                  optional: true
            # A backslash in `config` or in `configSecret` is no escape.
            - name: SORDINI_LITERAL_VALUES
              value: "true"
            - name: SORDINI_BROKER
              value: $(POD_NAME).{{ include "sordini.domain" . }}:9092
            {{- if $clientSecret }}
            - name: SORDINI_COMMAND_CONFIG
              value: /etc/sordini/client/client.properties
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
            {{- include "sordini.config" . | trim | nindent 12 }}
          {{- with compact (list .Values.configSecret $store.credentialsSecret) }}
          envFrom:
            {{- range . }}
            - secretRef: {name: {{ . | quote }}}
            {{- end }}
          {{- end }}
          # A pod that joins opens its HTTP port once a member has responded.
          startupProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 2
            timeoutSeconds: 6
            failureThreshold: 90
          # Not /ready: restarting a node does not bring back its peers.
          livenessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 10
            timeoutSeconds: 6
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 2
            timeoutSeconds: 6
            failureThreshold: 3
          # A ready node may still be copying records, so the next one must wait for it. A node
          # that accepts no clients has nothing to protect.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - >-
                    ! sordini health --timeout 5 ||
                    sordini cluster check --can-stop "$POD_INDEX" --allow-unavoidable
                    --timeout 5 --wait {{ int .Values.safeStopSeconds }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/sordini}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /etc/sordini/tls, readOnly: true}
            {{- end }}
            {{- if $clientSecret }}
            - {name: client, mountPath: /etc/sordini/client, readOnly: true}
            {{- end }}
            {{- if $store.caSecret }}
            - {name: store, mountPath: /etc/sordini/store, readOnly: true}
            {{- end }}
      volumes:
        # The start script writes the configuration here, passwords included.
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
        {{- with .Values.tls.secret }}
        - name: tls
          secret: {secretName: {{ . | quote }}, defaultMode: 288} # 0440
        {{- end }}
        {{- with $clientSecret }}
        - name: client
          secret: {secretName: {{ . | quote }}, defaultMode: 288} # 0440
        {{- end }}
        {{- with $store.caSecret }}
        - name: store
          secret: {secretName: {{ . | quote }}, items: [{key: ca.crt, path: ca.crt}]}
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
