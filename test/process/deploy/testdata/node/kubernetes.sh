# shellcheck shell=bash
# Starts Kubernetes with one node. Sourced by node.sh, inside its namespaces.
# shellcheck disable=SC2154

pods=10.244.0.0/24 services=10.96.0.0/24
export KUBECONFIG=$NODE/kubeconfig KUBECACHEDIR=$NODE/cache HELM_CACHE_HOME=$NODE/cache

load_image() { ctr -n k8s.io images import -; }

mkdir /var/lib/kubelet "$NODE"/{kubelet,cni} && mount --bind "$NODE/kubelet" /var/lib/kubelet # emptyDir is a disk
ip link add cni0 address 02:00:00:00:00:01 type bridge && ip address add "$gateway/24" dev cni0 && ip link set cni0 up
ip route add $services dev cni0
echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables # of this network only; pods need it to reach Services

# The control plane. Everyone is the administrator.
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >"$NODE/tokens"
openssl genrsa -out "$NODE/accounts.key" 2048 2>"$NODE/openssl.log"
cat >"$KUBECONFIG" <<END
{apiVersion: v1, kind: Config, current-context: node, contexts: [{name: node, context: {cluster: node, user: admin}}],
 clusters: [{name: node, cluster: {server: "https://$gateway:6443", certificate-authority: $NODE/apiserver.crt}}],
 users: [{name: admin, user: {token: "$token"}}]}
END
chmod 600 "$KUBECONFIG"
daemon etcd --data-dir /var/lib/etcd
daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir "$NODE" --advertise-address "$gateway" \
  --token-auth-file "$NODE/tokens" --service-cluster-ip-range $services --kubelet-preferred-address-types InternalIP \
  --service-account-issuer node --service-account-{,signing-}key-file="$NODE/accounts.key"

# The runtime. restrict_oom_score_adj is for a root without CAP_SYS_RESOURCE. Each new pod gets a new address.
cat >"$NODE/containerd.toml" <<END
version = 2
root = "$NODE/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/busybox:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "$tools/debian/usr/lib/cni", conf_dir = "$NODE/cni"}
END
cat >"$NODE/cni/pods.conflist" <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "$pods"}}]}
END
daemon containerd --config "$NODE/containerd.toml"
await ctr version
mkdir -p "$NODE/busybox/bin" && cp "$(find "$tools/debian" -path '*bin/busybox')" "$NODE/busybox/bin/"
chroot "$NODE/busybox" /bin/busybox --install /bin
image localhost/busybox:1 "$NODE/busybox" '{"Cmd": ["/bin/sleep", "2147483647"], "Env": ["PATH=/bin"]}' # also "pause"

await kubectl get --raw /readyz
common=(--kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0)
daemon kube-controller-manager "${common[@]}" --root-ca-file "$NODE/apiserver.crt" \
  --service-account-private-key-file "$NODE/accounts.key" --flex-volume-plugin-dir /var/lib/flex
daemon kube-scheduler "${common[@]}"
daemon kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode nftables --cluster-cidr $pods --oom-score-adj 0 \
  --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
# Changed ConfigMaps arrive within 10 s, not 60.
cat >"$NODE/kubelet.yaml" <<END
---
{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration,
 authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}, authorization: {mode: AlwaysAllow},
 clusterDNS: [$gateway], clusterDomain: cluster.local, resolvConf: "", syncFrequency: 10s, oomScoreAdj: 0,
 failSwapOn: false, makeIPTablesUtilChains: false, volumePluginDir: /var/lib/flex,
 evictionHard: {memory.available: 1Mi}, imageGCHighThresholdPercent: 100}
END
daemon kubelet --config "$NODE/kubelet.yaml" --kubeconfig "$KUBECONFIG" --node-ip "$gateway"
# As in most clusters, an answer may be 30 seconds old. Nothing is forwarded.
printf 'cluster.local {\nkubernetes {\nkubeconfig %s\nttl 30\n}\ncache 30\n}\n' "$KUBECONFIG" >"$NODE/Corefile"
daemon coredns -conf "$NODE/Corefile"

# Local volumes, unlike hostPath, honour fsGroup. Each is used once, and starts as a fresh ext4 disk would.
{
  printf -- '---\n%s\n' '{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
    metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}'
  for n in {1..80}; do
    mkdir -p "$NODE/volumes/v$n" && mkdir -m 700 "$NODE/volumes/v$n/lost+found"
    printf -- '---\n%s\n' "{apiVersion: v1, kind: PersistentVolume, metadata: {name: v$n}, spec: {
      storageClassName: local, capacity: {storage: 20Gi}, accessModes: [ReadWriteOnce],
      local: {path: $NODE/volumes/v$n}, nodeAffinity:
      {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}"
  done
} | kubectl create -f - >"$NODE/volumes.log"
await kubectl wait --for condition=Ready node/node
await kubectl get serviceaccount default
await getent hosts kubernetes
