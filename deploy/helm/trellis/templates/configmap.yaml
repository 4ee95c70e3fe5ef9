{{- include "trellis.validate" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "trellis.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "trellis.labels" . | nindent 4 }}
data:
  {{- toYaml (dict "trellis.conf" (printf "%s\n" (include "trellis.config" .))) | nindent 2 }}
