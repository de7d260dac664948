# One at a time whatever the size of the cluster: a partition with three replicas tolerates no more.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "sordini.name" . }}
  labels: {{- include "sordini.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "sordini.selector" . | nindent 6 }}
