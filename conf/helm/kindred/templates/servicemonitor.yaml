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
    {{- if include "kindred.hasTlsMetrics" . }}
    - port: admin-tls
      scheme: https
      tlsConfig:
        serverName: {{ .Values.serviceMonitor.serverName | default (printf "%s.%s.svc.%s" (include "kindred.name" .) .Release.Namespace .Values.clusterDomain) | quote }}
        ca:
          secret:
            name: {{ quote .Values.tls.existingSecret }}
            key: ca.crt
        {{- if .Values.tls.authClients }}
        cert:
          secret:
            name: {{ quote $secret }}
            key: tls.crt
        keySecret:
          name: {{ quote $secret }}
          key: tls.key
        {{- end }}
    {{- else }}
    - port: admin
    {{- end }}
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
