{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kindred.name" . }}
  labels:
    {{- include "kindred.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kindred.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "kindred.selector" . | nindent 14 }}
    - ports:
        - port: 6379
        - port: 9701
        {{- if include "kindred.hasTlsMetrics" . }}
        - port: 9743
        {{- end }}
      {{- with .Values.networkPolicy.allowFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
