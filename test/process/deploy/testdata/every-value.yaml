# Turns on every optional part of the chart.
serverNamePrefix: east-
configSecret: users
imagePullSecrets: [{name: registry}]
env:
  GOMEMLIMIT: 7GiB
  KEY: {valueFrom: {secretKeyRef: {name: keys, key: key}}}
envFrom: [{secretRef: {name: variables}}]
reloader: {extraPaths: [/etc/extra]}
tls: {secretName: tls, verify: true}
cluster: {tls: {secretName: tls}}
persistence: {storageClassName: fast, claimTemplateName: "1"}
websocket: {enabled: true}
mqtt: {enabled: true}
leafnodes: {enabled: true}
gateway:
  enabled: true
  advertise: $(POD_NAME).example.com:7222
  tls: {secretName: tls}
  service: {type: LoadBalancer, annotations: {a: b}}
ingress: {enabled: true, className: nginx, hosts: [a.example.com, "*.example.org"], tlsSecretName: web, annotations: {a: b}}
metrics: {prefix: nats}
podMonitor: {enabled: true, labels: {release: prometheus}, endpoint: {interval: 15s}}
plugins: [{name: a, configMap: a}, {name: b, image: "b:1", path: /plugin}]
service: {type: NodePort, annotations: {a: b}}
podAnnotations: {a: b}
podLabels: {a: b}
nodeSelector: {a: b}
tolerations: [{key: a, operator: Exists}]
topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]
priorityClassName: high
serviceAccountName: trellis
extraContainers: [{name: sidecar, image: "sidecar:1"}]
extraInitContainers: [{name: prepare, image: "prepare:1"}]
extraVolumes: [{name: extra, secret: {secretName: extra}}]
extraVolumeMounts: [{name: extra, mountPath: /etc/extra}, {name: resolver, mountPath: /data/resolver}]
extraVolumeClaimTemplates:
  - metadata: {name: resolver}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
extraResources: [{apiVersion: v1, kind: ServiceAccount, metadata: {name: trellis}}]
