apiVersion: v1
kind: Service
metadata:
  name: {{ include "kindred.name" . }}-headless
  labels:
    {{- include "kindred.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # The nodes find each other through this name, and none is ready until they have.
  publishNotReadyAddresses: true
  selector:
    {{- include "kindred.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 6379
    - name: peer
      port: 16379
    - name: admin
      port: 9701
    {{- if include "kindred.hasTlsMetrics" . }}
    - name: admin-tls
      port: 9743
    {{- end }}
