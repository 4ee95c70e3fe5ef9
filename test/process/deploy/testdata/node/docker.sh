# shellcheck shell=bash
# Starts a Docker engine, with the plugin compose. Sourced by node.sh, inside its namespaces.
# shellcheck disable=SC2154

unset DOCKER_CONTEXT DOCKER_TLS_VERIFY
export DOCKER_HOST=unix:///run/docker.sock DOCKER_CONFIG=$NODE/client

load_image() { docker load; }

start_docker() {
  daemon dockerd --config-file "$NODE/daemon.json"
  await docker version
}

# restart_docker stops the engine with its containers and starts it again, as a reboot does.
restart_docker() {
  cd "$NODE" || return # the engine outlives the caller's folder
  kill "$(cat /run/docker.pid)"
  while [ -e /run/docker.pid ]; do sleep 0.1; done
  start_docker
}
export -f start_docker restart_docker

mkdir -p "$DOCKER_CONFIG/cli-plugins" && ln -s "$tools/bin/docker-compose" "$DOCKER_CONFIG/cli-plugins/"

# Left to themselves, the two would write to /opt/containerd and /etc/docker.
cat >"$NODE/containerd.toml" <<END
version = 2
root = "$NODE/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.grpc.v1.cri"]
END
cat >"$NODE/daemon.json" <<END
{"data-root": "$NODE/docker", "deprecated-key-path": "$NODE/key.json", "storage-driver": "overlay2",
 "containerd": "/run/containerd/containerd.sock", "bip": "$gateway/24"}
END
daemon containerd --config "$NODE/containerd.toml"
await ctr version
start_docker
