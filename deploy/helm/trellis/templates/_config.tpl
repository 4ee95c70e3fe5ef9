{{/* A tls block. The argument is a list of the listener's name and its tls values. */}}
{{- define "trellis.tlsBlock" -}}
{{- $folder := printf "/etc/trellis/tls/%s" (first .) }}
{{- $verify := (last .).verify -}}
tls {
  cert_file: "{{ $folder }}/tls.crt"
  key_file: "{{ $folder }}/tls.key"
  {{- if or $verify (has (first .) (list "cluster" "gateway")) }}
  ca_file: "{{ $folder }}/ca.crt"
  {{- end }}
  {{- if $verify }}
  verify: true
  {{- end }}
}
{{- end -}}

{{/* The configuration file of every server. */}}
{{- define "trellis.config" -}}
{{- with .Values.config }}
{{- trim . }}

{{ end }}
{{- include "trellis.generatedConfig" . }}
{{- end -}}

{{/*
The part of the file that follows the user's. Its blocks are merged into the user's, and where both set an option, the
chart's wins: a jetstream block in the Secret can add a key, but cannot move the data off the volume.
*/}}
{{- define "trellis.generatedConfig" -}}
{{- if .Values.configSecret -}}
include "../secret/trellis.conf"

{{ end -}}
merge_blocks: [{{ include "trellis.blocks" . | fromYamlArray | join ", " }}]
{{- if .Values.expandVariables }}
expand_variables: true
{{- end }}
server_name: $TRELLIS_SERVER_NAME
listen: "0.0.0.0:4222"
http: "0.0.0.0:8222"
admin_socket: "/tmp/admin.sock"
lame_duck_grace_period: "{{ int .Values.lameDuck.gracePeriodSeconds }}s"
lame_duck_duration: "{{ int .Values.lameDuck.durationSeconds }}s"
{{- if .Values.reloader.enabled }}
reload_on_change: ["/etc/trellis", "/plugins"{{ range .Values.reloader.extraPaths }}, {{ squote . }}{{ end }}]
{{- end }}
{{- with .Values.metrics.prefix }}
metrics_prefix: {{ quote . }}
{{- end }}
{{- if .Values.tls.secretName }}
{{ include "trellis.tlsBlock" (list "nats" .Values.tls) }}
{{- end }}
{{- if .Values.jetstream.enabled }}

jetstream {
  {{- with .Values.jetstream.config }}{{ trim . | nindent 2 }}{{ end }}
  store_dir: {{ quote .Values.jetstream.storeDir }}
  max_memory_store: {{ .Values.jetstream.maxMemoryStore }}
  {{- if include "trellis.clustered" . }}
  found_with_all: true # new pods must not form a cluster without one that has the streams
  {{- if not (or .Values.persistence.enabled (regexMatch "(?m)^[^#]*lost_volume" .Values.jetstream.config)) }}
  lost_volume: resume # a pod's data ends with the pod
  {{- end }}
  {{- end }}
}
{{- end }}
{{- if include "trellis.clustered" . }}

cluster {
  {{- with .Values.cluster.config }}{{ trim . | nindent 2 }}{{ end }}
  name: {{ include "trellis.clusterName" . | quote }}
  listen: "0.0.0.0:6222"
  advertise: $TRELLIS_ROUTE_ADDRESS
  no_advertise: true # clients reconnect through the Service
  {{- if .Values.expandVariables }}
  authorization { user: route, password: "${TRELLIS_ROUTE_SECRET}" }
  routes: [
    {{- range until (int .Values.replicas) }}
    "nats://route:${url:TRELLIS_ROUTE_SECRET}@{{ include "trellis.name" $ }}-{{ . }}.{{ include "trellis.domain" $ }}:6222"
    {{- end }}
  ]
  {{- else }}
  authorization { user: route, password: $TRELLIS_ROUTE_PASSWORD }
  routes: $TRELLIS_ROUTES
  {{- end }}
  {{- if .Values.cluster.tls.secretName }}
  {{- include "trellis.tlsBlock" (list "cluster" .Values.cluster.tls) | nindent 2 }}
  {{- end }}
}
{{- end }}
{{- if .Values.gateway.enabled }}

gateway {
  {{- with .Values.gateway.config }}{{ trim . | nindent 2 }}{{ end }}
  name: {{ include "trellis.clusterName" . | quote }}
  listen: "0.0.0.0:{{ .Values.gateway.port }}"
  {{- if .Values.gateway.advertise }}
  advertise: $TRELLIS_GATEWAY_ADDRESS
  {{- end }}
  {{- with .Values.gateway.gateways }}
  gateways: [
    {{- range . }}
    { name: {{ squote .name }}, urls: ['{{ join "', '" .urls }}'] }
    {{- end }}
  ]
  {{- end }}
  {{- if .Values.gateway.tls.secretName }}
  {{- include "trellis.tlsBlock" (list "gateway" .Values.gateway.tls) | nindent 2 }}
  {{- end }}
}
{{- end }}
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
