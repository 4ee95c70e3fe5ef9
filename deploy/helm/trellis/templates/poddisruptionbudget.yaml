{{- if .Values.podDisruptionBudget.enabled -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "trellis.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "trellis.labels" . | nindent 4 }}
spec:
  # However many servers there are, any two may hold the majority of a stream.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "trellis.selector" . | nindent 6 }}
{{- end }}
