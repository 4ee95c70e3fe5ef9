{{/* The name of the StatefulSet. At 52 characters, its revision label still fits. */}}
{{- define "trellis.name" -}}
{{- $name := ternary .Release.Name (printf "%s-trellis" .Release.Name) (contains "trellis" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | replace "." "-" | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{/* The DNS domain of the pods. */}}
{{- define "trellis.domain" -}}
{{ include "trellis.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "trellis.selector" -}}
app.kubernetes.io/name: trellis
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "trellis.labels" -}}
{{ include "trellis.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end -}}

{{/* The ports that the client Service offers, as a YAML map of names to numbers. */}}
{{- define "trellis.clientPorts" -}}
nats: 4222
{{- range $name := list "websocket" "mqtt" "leafnodes" }}
{{- $listener := index $.Values $name }}
{{- if $listener.enabled }}
{{ $name }}: {{ $listener.port }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The TLS Secrets in use, as a YAML map of listeners to Secret names. */}}
{{- define "trellis.tlsSecrets" -}}
{{- $secrets := dict "nats" .Values.tls.secretName "cluster" .Values.cluster.tls.secretName }}
{{- range $name := list "websocket" "mqtt" "leafnodes" }}
{{- $listener := index $.Values $name }}
{{- if $listener.enabled }}{{ $_ := set $secrets $name $listener.tls.secretName }}{{ end }}
{{- end }}
{{- range $name, $secret := $secrets }}
{{- if $secret }}
{{ $name }}: {{ $secret | quote }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Checks what the values schema cannot express. */}}
{{- define "trellis.validate" -}}
{{- if ge (int .Values.lameDuck.gracePeriodSeconds) (int .Values.lameDuck.durationSeconds) }}
{{- fail "lameDuck.gracePeriodSeconds must be less than lameDuck.durationSeconds" }}
{{- end }}
{{- $used := dict "6222" "routes" "8222" "monitoring" }}
{{- range $name, $port := include "trellis.clientPorts" . | fromYaml }}
{{- with get $used (toString $port) }}{{ fail (printf "%s and %s both use port %v" . $name $port) }}{{ end }}
{{- $_ := set $used (toString $port) $name }}
{{- end }}
{{- $plugins := dict }}
{{- range .Values.plugins }}
{{- if hasKey $plugins .name }}{{ fail (printf "two plugins are named %s" .name) }}{{ end }}
{{- $_ := set $plugins .name true }}
{{- end }}
{{- range $block := list "jetstream" "cluster" "websocket" "mqtt" "leafnodes" }}
{{- if regexMatch (printf "(?mi)^%s\\b" $block) $.Values.config }}
{{- fail (printf "config must not have a %s block; put its options in %s.config" $block $block) }}
{{- end }}
{{- end }}
{{- end -}}
