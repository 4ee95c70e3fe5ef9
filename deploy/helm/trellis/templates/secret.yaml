{{- if and (include "trellis.clustered" .) (not .Values.cluster.passwordSecret) }}
{{- $name := printf "%s-routes" (include "trellis.name" .) }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace $name -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "trellis.labels" . | nindent 4 }}
data:
  password: {{ dig "data" "password" (randAlphaNum 32 | b64enc) $installed | quote }}
{{- end }}
