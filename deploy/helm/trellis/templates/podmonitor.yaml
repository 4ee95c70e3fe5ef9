{{- if .Values.podMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "trellis.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (dict) .Values.podMonitor.labels (include "trellis.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  {{- with .Values.podMonitor.jobLabel }}
  jobLabel: {{ quote . }}
  {{- end }}
  selector:
    matchLabels: {{- include "trellis.selector" . | nindent 6 }}
  podMetricsEndpoints:
    {{- merge (dict) .Values.podMonitor.endpoint (dict "port" "monitor" "path" "/metrics") | list | toYaml | nindent 4 }}
{{- end }}
