{{- $name := include "trellis.name" . }}
{{- $domain := include "trellis.domain" . }}
{{- $tlsSecrets := include "trellis.tlsSecrets" . | fromYaml }}
{{- $clustered := include "trellis.clustered" . }}
{{- $persistence := .Values.persistence }}
{{- $hasClaimTemplate := and $persistence.enabled (not $persistence.existingClaim) }}
{{- $probes := .Values.probes }}
{{- if .Values.maintenance }}
{{- /* The probe fails, which keeps the pod out of the Service. The other probes would restart it. */}}
{{- $probes = dict "readiness" (dict "path" "/healthz") }}
{{- end }}
{{- $routes := list }}
{{- range until (int .Values.replicas) }}
{{- $routes = append $routes (printf "nats://route:$(TRELLIS_ROUTE_SECRET)@%s-%d.%s:6222" $name . $domain) }}
{{- end }}
{{- $imagePlugins := list }}
{{- range .Values.plugins }}{{ if .image }}{{ $imagePlugins = append $imagePlugins . }}{{ end }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "trellis.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-headless
  # No server is ready without a majority, so they cannot start one after another. Updates still go one at a time.
  podManagementPolicy: Parallel
  {{- if .Values.maintenance }}
  # Only a pod that is deleted goes into maintenance. The others keep their servers.
  updateStrategy: {type: OnDelete}
  {{- else }}
  updateStrategy: {type: RollingUpdate}
  {{- end }}
  selector:
    matchLabels: {{- include "trellis.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "trellis.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/config: {{ include "trellis.podChecksum" . | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      terminationGracePeriodSeconds: {{ add .Values.lameDuck.durationSeconds 100 }}
      automountServiceAccountToken: {{ .Values.automountServiceAccountToken }}
      # For a Service named trellis, service links would define variables such as TRELLIS_PORT.
      enableServiceLinks: false
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" }}
      {{- with index $.Values $key }}
      {{ $key }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- range $key := list "priorityClassName" "serviceAccountName" }}
      {{- with index $.Values $key }}
      {{ $key }}: {{ quote . }}
      {{- end }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}{{ toYaml . | nindent 8 }}{{ else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "trellis.selector" . | nindent 20 }}
        {{- end }}
      {{- if or $imagePlugins .Values.extraInitContainers }}
      initContainers:
        {{- range $imagePlugins }}
        - name: plugin-{{ .name }}
          image: {{ .image | quote }}
          command: [cp, -Rf, {{ printf "%s/." (trimSuffix "/" .path) | quote }}, /plugin-volume]
          securityContext: {{- toYaml $.Values.securityContext | nindent 12 }}
          resources: {{- toYaml $.Values.resources | nindent 12 }}
          volumeMounts:
            - {name: plugin-{{ .name }}, mountPath: /plugin-volume}
        {{- end }}
        {{- with .Values.extraInitContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
      containers:
        - name: trellis
          image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- if .Values.maintenance }}
          args: [-c, /etc/trellis/config/maintenance.conf]
          {{- else }}
          args: [-c, /etc/trellis/config/trellis.conf]
          {{- end }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # The server parses variables as configuration values, so strings have inner quotes.
            - {name: TRELLIS_SERVER_NAME, value: "'{{ .Values.serverNamePrefix }}$(POD_NAME)'"}
            {{- if $clustered }}
            - name: TRELLIS_ROUTE_SECRET
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.cluster.passwordSecret | default (printf "%s-routes" $name) | quote }}
                  key: password
            {{- if not .Values.expandVariables }}
            - {name: TRELLIS_ROUTE_PASSWORD, value: "'$(TRELLIS_ROUTE_SECRET)'"}
            - {name: TRELLIS_ROUTES, value: {{ toJson $routes | squote }}}
            {{- end }}
            - {name: TRELLIS_ROUTE_ADDRESS, value: "'$(POD_NAME).{{ $domain }}:6222'"}
            {{- end }}
            {{- with .Values.gateway.advertise }}
            - {name: TRELLIS_GATEWAY_ADDRESS, value: {{ squote . | quote }}}
            {{- end }}
            {{- with include "trellis.env" . }}{{ nindent 12 . }}{{ end }}
          {{- with .Values.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            {{- if $clustered }}
            - {name: cluster, containerPort: 6222}
            {{- end }}
            {{- if .Values.gateway.enabled }}
            - {name: gateway, containerPort: {{ .Values.gateway.port }}}
            {{- end }}
            - {name: monitor, containerPort: 8222}
            {{- range $listener, $port := include "trellis.clientPorts" . | fromYaml }}
            - {name: {{ $listener }}, containerPort: {{ $port }}}
            {{- end }}
          {{- range $kind, $probe := $probes }}
          {{ $kind }}Probe:
            httpGet: {path: {{ $probe.path | quote }}, port: monitor}
            {{- with omit $probe "path" }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- end }}
          {{- if not .Values.maintenance }}
          lifecycle:
            # Enters lame duck mode, in which the server ignores the SIGTERM that follows.
            preStop:
              exec: {command: [trellis, --signal, ldm=1]}
          {{- end }}
          volumeMounts:
            - {name: {{ quote $persistence.claimTemplateName }}, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/trellis/config, readOnly: true}
            {{- if .Values.configSecret }}
            - {name: secret, mountPath: /etc/trellis/secret, readOnly: true}
            {{- end }}
            {{- range $listener, $_ := $tlsSecrets }}
            - {name: tls-{{ $listener }}, mountPath: /etc/trellis/tls/{{ $listener }}, readOnly: true}
            {{- end }}
            {{- range .Values.plugins }}
            - {name: plugin-{{ .name }}, mountPath: /plugins/{{ .name }}, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with .Values.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        {{- if $persistence.existingClaim }}
        - name: {{ quote $persistence.claimTemplateName }}
          persistentVolumeClaim: {claimName: {{ quote $persistence.existingClaim }}}
        {{- else if not $persistence.enabled }}
        - {name: {{ quote $persistence.claimTemplateName }}, emptyDir: {}}
        {{- end }}
        - {name: tmp, emptyDir: {}}
        - {name: config, configMap: {name: {{ $name }}}}
        {{- with .Values.configSecret }}
        - {name: secret, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- range $listener, $secret := $tlsSecrets }}
        - {name: tls-{{ $listener }}, secret: {secretName: {{ quote $secret }}}}
        {{- end }}
        {{- range .Values.plugins }}
        {{- if .image }}
        - {name: plugin-{{ .name }}, emptyDir: {}}
        {{- else }}
        - {name: plugin-{{ .name }}, configMap: {name: {{ quote .configMap }}, defaultMode: 365}} # 0555
        {{- end }}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if or $hasClaimTemplate .Values.extraVolumeClaimTemplates }}
  volumeClaimTemplates:
    {{- if $hasClaimTemplate }}
    - metadata:
        name: {{ quote $persistence.claimTemplateName }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $persistence.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ include "trellis.claimSize" . }}}
    {{- end }}
    {{- with .Values.extraVolumeClaimTemplates }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- end }}
