{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "kindred.name" . }}
  labels:
    {{- include "kindred.labels" . | nindent 4 }}
spec:
  # In a cluster of any size, two nodes may hold two of a partition's three replicas.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "kindred.selector" . | nindent 6 }}
{{- end }}
