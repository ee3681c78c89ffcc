{{/* Kubernetes appends suffixes to the name of a StatefulSet, which limits it to 52 characters. */}}
{{- define "kindred.name" -}}
{{- $derived := contains "kindred" .Release.Name | ternary .Release.Name (printf "%s-kindred" .Release.Name) -}}
{{- .Values.fullnameOverride | default $derived | replace "." "-" | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "kindred.secretName" -}}
{{- .Values.auth.existingSecret | default (include "kindred.name" .) -}}
{{- end }}

{{- define "kindred.image" -}}
"{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
{{- end }}

{{/* Is empty under `helm template`, where lookup returns nothing. A cluster returns a list even if it has no items. */}}
{{- define "kindred.seesCluster" -}}
{{- if lookup "v1" "Secret" .Release.Namespace "" }}true{{ end -}}
{{- end }}

{{- define "kindred.secretJobMetadata" -}}
name: {{ include "kindred.name" . }}-secret
labels:
  {{- include "kindred.labels" . | nindent 2 }}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{- define "kindred.selector" -}}
app.kubernetes.io/name: kindred
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kindred.labels" -}}
{{ include "kindred.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The value of tls-peers. A node that requires TLS could not reach the pods that have yet to restart with it. */}}
{{- define "kindred.tlsPeers" -}}
{{- $mode := .Values.tls.peers | default "auto" -}}
{{- range until (eq $mode "auto" | ternary (int .Values.replicaCount) 0) -}}
  {{- with lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" (include "kindred.name" $) .) -}}
    {{- $volumes := list -}}
    {{- range .spec.volumes }}{{ $volumes = append $volumes .name }}{{ end -}}
    {{- if not (has "tls" $volumes) }}{{ $mode = "optional" }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- eq $mode "optional" | ternary "optional" "yes" -}}
{{- end }}

{{/* Is not empty if Prometheus scrapes over HTTPS, so that its password is encrypted like those of other clients. */}}
{{- define "kindred.hasTlsMetrics" -}}
{{- if and .Values.tls.existingSecret (.Values.serviceMonitor).enabled }}true{{ end -}}
{{- end }}

{{/* The directives whose change must restart the nodes. */}}
{{- define "kindred.config" -}}
dir /var/lib/kindred/data
peer-port 16379
admin-port 9701
log-format json
{{- if .Values.tls.existingSecret }}
port 0
tls-port 6379
tls-peers {{ include "kindred.tlsPeers" . }}
tls-cert-file /run/kindred/tls/tls.crt
tls-key-file /run/kindred/tls/tls.key
tls-ca-cert-file /run/kindred/tls/ca.crt
tls-auth-clients {{ .Values.tls.authClients | ternary "yes" "no" }}
{{- if include "kindred.hasTlsMetrics" . }}
admin-tls-port 9743
{{- end }}
{{- else }}
port 6379
{{- end }}
{{- if .Values.backup.enabled }}
backup-dir /var/backups/kindred
backup-interval {{ int .Values.backup.intervalSeconds }}
backup-keep {{ int .Values.backup.keep }}
{{- end }}
{{- with .Values.config }}
{{ trim . }}
{{- end }}
{{- end }}

{{/* The argument has the fields size and storageClass. */}}
{{- define "kindred.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ .size }}
{{- end }}

{{/* A node that has left the cluster is not ready, so a ready pod still holds replicas. */}}
{{- define "kindred.checkScaleDown" -}}
{{- $name := include "kindred.name" . -}}
{{- $current := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 -}}
{{- range untilStep (int .Values.replicaCount) (int $current) 1 -}}
  {{- $pod := printf "%s-%d" $name . -}}
  {{- range lookup "v1" "Pod" $.Release.Namespace $pod | dig "status" "conditions" list -}}
    {{- if and (eq .type "Ready") (eq .status "True") -}}
      {{- fail (printf "%s still holds data. Run RING LEAVE %s NOW, and wait until RING MEMBERS no longer lists it." $pod $pod) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}
