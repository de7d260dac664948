# The names of the pods, which nodes and clients connect to.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sordini.name" . }}-nodes
  labels: {{- include "sordini.labels" . | nindent 4 }}
    sordini/service: nodes
  # For the next upgrade.
  annotations:
    sordini/jobs: {{ include "sordini.hasJobs" . | default "false" | quote }}
    sordini/nodes: {{ int .Values.replicas | default (include "sordini.liveNodes" .) | quote }}
spec:
  clusterIP: None
  # Nodes become ready only after they have found each other by these names.
  publishNotReadyAddresses: true
  selector: {{- include "sordini.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: peers, port: 9093, targetPort: peers}
    - {name: http, port: 9080, targetPort: http}
---
# Any ready node, for bootstrap.servers and the schema registry.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sordini.name" . }}
  labels: {{- include "sordini.labels" . | nindent 4 }}
  {{- with .Values.serviceAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector: {{- include "sordini.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: http, port: 9080, targetPort: http}
