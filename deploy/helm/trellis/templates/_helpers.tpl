{{/* The name of the StatefulSet. At 52 characters, its revision label still fits. */}}
{{- define "trellis.name" -}}
{{- $name := ternary .Release.Name (printf "%s-trellis" .Release.Name) (contains "trellis" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | replace "." "-" | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{/* The DNS domain of the pods. */}}
{{- define "trellis.domain" -}}
{{ include "trellis.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* Empty for a single server. */}}
{{- define "trellis.clustered" -}}
{{- if gt (int .Values.replicas) 1 }}true{{ end }}
{{- end -}}

{{- define "trellis.clusterName" -}}
{{ .Values.cluster.name | default (include "trellis.name" .) }}
{{- end -}}

{{/* The top-level blocks that the chart writes, as a YAML list. */}}
{{- define "trellis.blocks" -}}
{{- $blocks := list }}
{{- if .Values.tls.secretName }}{{ $blocks = append $blocks "tls" }}{{ end }}
{{- if include "trellis.clustered" . }}{{ $blocks = append $blocks "cluster" }}{{ end }}
{{- range $name := list "jetstream" "gateway" "websocket" "mqtt" "leafnodes" }}
{{- if (index $.Values $name).enabled }}{{ $blocks = append $blocks $name }}{{ end }}
{{- end }}
{{- toYaml $blocks }}
{{- end -}}

{{/* The user's variables, as the items of a YAML list. */}}
{{- define "trellis.env" -}}
{{- $env := .Values.env }}
{{- if kindIs "map" $env }}
{{- $env = list }}
{{- range $name, $value := .Values.env }}
{{- if kindIs "string" $value }}{{ $value = dict "value" $value }}{{ end }}
{{- $env = append $env (merge (dict "name" $name) $value) }}
{{- end }}
{{- end }}
{{- with $env }}{{ toYaml . }}{{ end }}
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
{{- $secrets := dict "nats" .Values.tls.secretName }}
{{- if include "trellis.clustered" . }}{{ $_ := set $secrets "cluster" .Values.cluster.tls.secretName }}{{ end }}
{{- range $name := list "gateway" "websocket" "mqtt" "leafnodes" }}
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
{{- $ports := include "trellis.clientPorts" . | fromYaml }}
{{- if .Values.gateway.enabled }}{{ $_ := set $ports "gateway" .Values.gateway.port }}{{ end }}
{{- range $name, $port := $ports }}
{{- with get $used (toString $port) }}{{ fail (printf "%s and %s both use port %v" . $name $port) }}{{ end }}
{{- $_ := set $used (toString $port) $name }}
{{- end }}
{{- $plugins := dict }}
{{- range .Values.plugins }}
{{- if hasKey $plugins .name }}{{ fail (printf "two plugins are named %s" .name) }}{{ end }}
{{- $_ := set $plugins .name true }}
{{- end }}
{{- if and .Values.jetstream.enabled (eq (int .Values.replicas) 2) }}
{{- fail "with JetStream, replicas must be 1 or at least 3: two servers stop when either fails" }}
{{- end }}
{{- if and .Values.mqtt.enabled (not .Values.jetstream.enabled) }}{{ fail "mqtt needs jetstream.enabled" }}{{ end }}
{{- if and .Values.persistence.existingClaim (include "trellis.clustered" .) }}
{{- fail "persistence.existingClaim is for replicas: 1; a cluster finds its claims by persistence.claimTemplateName" }}
{{- end }}
{{- if and .Values.persistence.existingClaim (not .Values.persistence.enabled) }}
{{- fail "persistence.existingClaim needs persistence.enabled" }}
{{- end }}
{{- if and .Values.ingress.enabled (not (and .Values.websocket.enabled .Values.ingress.hosts)) }}
{{- fail "ingress needs websocket.enabled and ingress.hosts" }}
{{- end }}
{{- if not (or .Values.reloader.enabled .Values.reloader.restartOnConfigChange) }}
{{- fail "without reloader.enabled and reloader.restartOnConfigChange, a change of config would have no effect" }}
{{- end }}
{{- range $block := without (include "trellis.blocks" . | fromYamlArray) "tls" }}
{{- if regexMatch (printf "(?mi)^%s\\b" $block) $.Values.config }}
{{- fail (printf "config must not have a %s block; put its options in %s.config" $block $block) }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The size in the claim template. Kubernetes refuses to change it, so an installed StatefulSet keeps its own. */}}
{{- define "trellis.claimSize" -}}
{{- $size := .Values.persistence.size }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "trellis.name" .) }}
{{- range dig "spec" "volumeClaimTemplates" list $installed }}
{{- if eq .metadata.name $.Values.persistence.claimTemplateName }}
{{- $size = .spec.resources.requests.storage }}
{{- end }}
{{- end }}
{{- $size }}
{{- end -}}

{{/*
The annotation whose change restarts the pods. Without restartOnConfigChange, the pods keep the installed one until the
generated part of the configuration changes, so turning that value off restarts nothing. The ConfigMap remembers it,
because the StatefulSet is deleted to grow the volumes.
*/}}
{{- define "trellis.podChecksum" -}}
{{- $generated := include "trellis.generatedConfig" . | sha256sum }}
{{- $configMap := lookup "v1" "ConfigMap" .Release.Namespace (include "trellis.name" .) }}
{{- $installed := dig "metadata" "annotations" dict $configMap }}
{{- if .Values.reloader.restartOnConfigChange }}
{{- include "trellis.config" . | sha256sum }}
{{- else if eq $generated (get $installed "checksum/generated-config") }}
{{- get $installed "checksum/pods" }}
{{- else }}
{{- $generated }}
{{- end }}
{{- end -}}
