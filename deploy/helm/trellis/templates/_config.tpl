{{/* A tls block. The argument is a list of the listener's name and its tls values. */}}
{{- define "trellis.tlsBlock" -}}
{{- $folder := printf "/etc/trellis/tls/%s" (first .) }}
{{- $verify := (last .).verify -}}
tls {
  cert_file: "{{ $folder }}/tls.crt"
  key_file: "{{ $folder }}/tls.key"
  {{- if or $verify (eq (first .) "cluster") }}
  ca_file: "{{ $folder }}/ca.crt"
  {{- end }}
  {{- if $verify }}
  verify: true
  {{- end }}
}
{{- end -}}

{{/*
The configuration file of every server. If a key appears twice the later one wins, so the chart's settings follow the
user's: a stray jetstream block cannot move the data off the volume.
*/}}
{{- define "trellis.config" -}}
{{- with .Values.config }}
{{- trim . }}

{{ end }}
{{- if .Values.configSecret -}}
include "../secret/trellis.conf"

{{ end -}}
server_name: $TRELLIS_SERVER_NAME
listen: "0.0.0.0:4222"
http: "0.0.0.0:8222"
admin_socket: "/tmp/admin.sock"
lame_duck_grace_period: "{{ int .Values.lameDuck.gracePeriodSeconds }}s"
lame_duck_duration: "{{ int .Values.lameDuck.durationSeconds }}s"
{{- if .Values.tls.secretName }}
{{ include "trellis.tlsBlock" (list "nats" .Values.tls) }}
{{- end }}

jetstream {
  {{- with .Values.jetstream.config }}{{ trim . | nindent 2 }}{{ end }}
  store_dir: "/data/jetstream"
  max_memory_store: {{ .Values.jetstream.maxMemoryStore }}
}

cluster {
  {{- with .Values.cluster.config }}{{ trim . | nindent 2 }}{{ end }}
  name: {{ .Values.cluster.name | default (include "trellis.name" .) | quote }}
  listen: "0.0.0.0:6222"
  advertise: $TRELLIS_ROUTE_ADDRESS
  no_advertise: true # clients reconnect through the Service
  authorization { user: route, password: $TRELLIS_ROUTE_PASSWORD }
  routes: $TRELLIS_ROUTES
  {{- if .Values.cluster.tls.secretName }}
  {{- include "trellis.tlsBlock" (list "cluster" .Values.cluster.tls) | nindent 2 }}
  {{- end }}
}
{{- range $name := list "websocket" "mqtt" "leafnodes" }}
{{- $listener := index $.Values $name }}
{{- if $listener.enabled }}

{{ $name }} {
  {{- with $listener.config }}{{ trim . | nindent 2 }}{{ end }}
  listen: "0.0.0.0:{{ $listener.port }}"
  {{- if $listener.tls.secretName }}
  {{- include "trellis.tlsBlock" (list $name $listener.tls) | nindent 2 }}
  {{- else if eq $name "websocket" }}
  no_tls: true
  {{- end }}
  {{- if eq $name "leafnodes" }}
  no_advertise: true
  {{- end }}
}
{{- end }}
{{- end }}
{{- end -}}
