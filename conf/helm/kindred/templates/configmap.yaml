apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kindred.name" . }}
  labels:
    {{- include "kindred.labels" . | nindent 4 }}
data:
  {{- /* bootstrap-expect is not part of the pods' checksum, so that scaling restarts no node. */}}
  kindred.conf: |
    bootstrap-expect {{ int .Values.replicaCount }}
    {{- include "kindred.config" . | nindent 4 }}
