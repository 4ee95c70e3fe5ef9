apiVersion: v1
kind: Service
metadata:
  name: {{ include "trellis.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "trellis.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "trellis.selector" . | nindent 4 }}
  ports:
    {{- range $name, $port := include "trellis.clientPorts" . | fromYaml }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "trellis.name" . }}-headless
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "trellis.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # The servers become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector: {{- include "trellis.selector" . | nindent 4 }}
  ports:
    - {name: cluster, port: 6222, targetPort: cluster}
    - {name: monitor, port: 8222, targetPort: monitor}
