{{- if (.Values.serviceMonitor).enabled }}
{{- $secret := required "/metrics needs a login. Set serviceMonitor.existingSecret, as docs/containers.md describes." .Values.serviceMonitor.existingSecret }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "kindred.name" . }}
  labels:
    {{- include "kindred.labels" . | fromYaml | merge (dict) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "kindred.selector" . | nindent 6 }}
  endpoints:
    # Only the headless Service has this port, so each pod is scraped once, even if it is not ready.
    - port: admin
      path: /metrics
      interval: {{ int .Values.serviceMonitor.intervalSeconds }}s
      basicAuth:
        username:
          name: {{ quote $secret }}
          key: username
        password:
          name: {{ quote $secret }}
          key: password
      relabelings:
        # The alerts expect one job for each cluster, with "kindred" in its name.
        - targetLabel: job
          replacement: kindred/{{ .Release.Namespace }}/{{ include "kindred.name" . }}
        # A pod keeps its name when its address changes.
        - targetLabel: instance
          sourceLabels: [__meta_kubernetes_pod_name]
{{- end }}
