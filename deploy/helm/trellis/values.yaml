# docs/guides/daemon/kubernetes.md explains these values. Each "config" is text in the NATS configuration language.

# No image is published: build deploy/container/Dockerfile and push it to your registry.
image:
  repository: trellis
  tag: latest
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Replaces the generated name of all resources. It is part of the server names, so do not change it later.
fullnameOverride: ""

# The number of servers. One runs without a cluster. A stream with three replicas needs three.
replicas: 3
# Precedes the pod's name in the server name, which must be unique in a super-cluster. Do not change it later.
serverNamePrefix: ""
clusterDomain: cluster.local

# While this is true, a pod that is created starts without its server, so that "kubectl exec" can restore or repair its
# stores. Running pods stay as they are. See "Commands that need a stopped server" in docs/guides/daemon/kubernetes.md.
maintenance: false

# Top-level configuration, such as accounts, auth, storage and transforms.
config: ""
# An existing Secret whose key trellis.conf holds more top-level configuration, such as users with passwords.
# A block that the chart writes too, such as jetstream { key: "..." }, is merged, and the chart's options win.
configSecret: ""
# Replaces "${NAME}" and "${file:PATH}" in all strings of the configuration; write "$${" for the text "${".
expandVariables: false
# Environment variables, which the configuration can use as $NAME: a list as in a pod, or a map such as
#   {GOMEMLIMIT: 7GiB, KEY: {valueFrom: {secretKeyRef: {name: trellis-key, key: key}}}}
env:
envFrom: []

reloader:
  # Each server reloads when its configuration, Secrets, certificates or plugin ConfigMaps change.
  enabled: true
  # With false, a change of "config" is only reloaded. An option that cannot be reloaded then needs a restart by hand.
  restartOnConfigChange: true
  # More files and folders to watch, such as those of extraVolumeMounts.
  extraPaths: []

# TLS for clients. Each tls.secretName is an existing Secret with tls.crt and tls.key, as cert-manager writes it.
tls:
  secretName: ""
  # Requires client certificates that the Secret's ca.crt has signed.
  verify: false

cluster:
  # The default is the name of the StatefulSet.
  name: ""
  # An existing Secret whose key "password" is the route password: any text with expandVariables, otherwise letters,
  # digits and -._~ only. Without it, the chart generates a password and keeps it across upgrades.
  passwordSecret: ""
  # The Secret also needs ca.crt. The certificate is for *.NAME-headless.NAMESPACE.svc.cluster.local, and must allow
  # both server and client authentication.
  tls:
    secretName: ""
  config: ""

jetstream:
  enabled: true
  # The volume is mounted at /data. The official NATS chart uses /data itself.
  storeDir: /data/jetstream
  # Memory streams may use this much per server. Keep it well below the memory limit.
  maxMemoryStore: 256Mi
  config: ""

persistence:
  # With false, /data is lost with the pod, and streams that had no other copy resume empty.
  enabled: true
  # A pod's claim is named CLAIMTEMPLATENAME-PODNAME. If one of that name exists, the pod uses it.
  claimTemplateName: data
  # An existing claim of any name, for a single server.
  existingClaim: ""
  # Raising this does not grow the volumes by itself; see "Growing a volume" in docs/guides/daemon/kubernetes.md.
  size: 10Gi
  # Empty selects the default storage class.
  storageClassName: ""

websocket:
  enabled: false
  port: 8080
  tls: {secretName: "", verify: false}
  config: ""
mqtt:
  enabled: false
  port: 1883
  tls: {secretName: "", verify: false}
  config: ""
leafnodes:
  enabled: false
  port: 7422
  tls: {secretName: "", verify: false}
  config: ""

# Connections to other clusters. The gateway has the cluster's name. Put its authorization into configSecret.
gateway:
  enabled: false
  port: 7222
  # The other clusters: [{name: west, urls: ["nats://west.example.com:7222"]}]
  gateways: []
  # HOST:PORT at which other clusters reach a server; it may contain $(POD_NAME). The default is the pod's address.
  advertise: ""
  # The Secret also needs ca.crt, and must allow both server and client authentication.
  tls: {secretName: ""}
  # The Service NAME-gateway. The clients' Service leaves the port out, because a gateway reaches all accounts.
  service: {type: ClusterIP, annotations: {}}
  config: ""

# An Ingress for the WebSocket listener.
ingress:
  enabled: false
  className: ""
  hosts: []
  path: /
  pathType: Prefix
  tlsSecretName: ""
  annotations: {}

metrics:
  # Replaces gnatsd and jetstream in metric names. The official NATS chart uses nats.
  prefix: ""

# Needs the Prometheus Operator.
podMonitor:
  enabled: false
  # For the podMonitorSelector of your Prometheus.
  labels: {}
  # The pod label whose value names the job: trellis, as the alert rules expect. Empty gives NAMESPACE/NAME.
  jobLabel: app.kubernetes.io/name
  # More fields of the endpoint, such as interval and relabelings.
  endpoint: {}

# WASM modules and process plugins. The files of each entry appear in /plugins/NAME.
#   - {name: redact, configMap: redact}                                     # at most 1 MiB
#   - {name: door, image: registry.example.com/door:1, path: /plugin}       # the image needs cp
plugins: []

# A stopping server closes its clients gradually. The pod's termination grace period is the duration plus 100 seconds.
lameDuck:
  gracePeriodSeconds: 10
  durationSeconds: 30

probes:
  # Passes once the server has recovered its streams and caught up, so a rolling update waits for that.
  # A restart would not speed this up, so the limit is a day.
  startup: {path: /healthz, periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 17280}
  # Fails in lame duck mode. It ignores JetStream, or one stream without a leader would take out every server.
  readiness: {path: "/healthz?js-server-only=true", periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 2}
  # Fails only if the process hangs, and not in lame duck mode or without a majority.
  liveness: {path: /varz, periodSeconds: 20, timeoutSeconds: 10, failureThreshold: 6}

service:
  type: ClusterIP
  annotations: {}

podDisruptionBudget:
  enabled: true

resources:
  requests: {cpu: 100m, memory: 512Mi}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
# The default prefers a different node for each server.
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
serviceAccountName: ""
automountServiceAccountToken: false

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

extraContainers: []
extraInitContainers: []
extraVolumes: []
extraVolumeMounts: []
extraVolumeClaimTemplates: []
# More Kubernetes objects for the release.
extraResources: []
