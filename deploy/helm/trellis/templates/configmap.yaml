{{- include "trellis.validate" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "trellis.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "trellis.labels" . | nindent 4 }}
  annotations:
    checksum/generated-config: {{ include "trellis.generatedConfig" . | sha256sum | quote }}
    checksum/pods: {{ include "trellis.podChecksum" . | quote }}
data:
  {{- toYaml (dict "trellis.conf" (printf "%s\n" (include "trellis.config" .))) | nindent 2 }}
  {{- /* It is always there, because a new file would make the running servers reload. */}}
  maintenance.conf: |
    # The image has no program that only waits. In maintenance, a pod runs this server, which opens no store.
    listen: "127.0.0.1:-1"
