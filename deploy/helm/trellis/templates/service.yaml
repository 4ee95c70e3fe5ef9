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
    {{- if include "trellis.clustered" . }}
    - {name: cluster, port: 6222, targetPort: cluster}
    {{- end }}
    - {name: monitor, port: 8222, targetPort: monitor}
{{- if .Values.gateway.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "trellis.name" . }}-gateway
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "trellis.labels" . | nindent 4 }}
  {{- with .Values.gateway.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.gateway.service.type }}
  # The meta group spans the clusters, so the servers may become ready only after their gateways have connected.
  publishNotReadyAddresses: true
  selector: {{- include "trellis.selector" . | nindent 4 }}
  ports:
    - {name: gateway, port: {{ .Values.gateway.port }}, targetPort: gateway}
{{- end }}
