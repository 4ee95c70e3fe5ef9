#!/usr/bin/env bash
# Runs Kubernetes with one node, or a Docker engine, for the life of one command. Needs root on Debian, with cgroup v1,
# bridges, veth, overlayfs and nftables in the kernel.
#
#   node.sh check                          fails with the reason if this machine cannot run a node
#   node.sh install TOOLS                  downloads the programs into the folder TOOLS, and installs none
#   node.sh run TOOLS ENGINE COMMAND...    starts kubernetes or docker, runs COMMAND, and exits with its code
#
# COMMAND has kubectl and helm, or docker, and finds the daemons' logs in $NODE and the engine's name in
# $NODE_ENGINE. In bash, it makes images with
#
#   image NAME FOLDER [JSON]        FOLDER is the root, and JSON has fields such as {"Entrypoint": ["trellis"]}
#
# No image can be pulled. The node has its own network without a way out, and its own processes, mounts and control
# groups. The machine's sysctls and /sys are read-only in it. Only SIGKILL leaves something behind: the folder $NODE,
# and empty control groups named node-*.
set -euo pipefail
self=$(realpath "$0") gateway=10.244.0.1

# Prints the name, the mount options and this process's path for each mounted hierarchy of control groups.
hierarchies() {
  local options path
  while IFS=: read -r _ options path; do
    if [ -n "$options" ]; then echo "${options#name=} ${options/name=/none,name=} $path"; fi
  done </proc/self/cgroup
}

# await COMMAND... repeats it for up to three minutes, or until a daemon ends.
await() {
  local end=$((SECONDS + 180))
  until "$@" >"$NODE/await.log" 2>&1; do
    if ((SECONDS > end)) || [ -e "$NODE/ended.log" ]; then
      { echo "node.sh: gave up on: $*"; tail -n 5 "$NODE"/*.log; } >&2
      exit 1
    fi
    sleep 1
  done
}

daemon() { { "$@" || echo "$1 has ended" >>"$NODE/ended.log"; } >"$NODE/$1.log" 2>&1 & }

image() {
  local parts; parts=$(mktemp -d -p "$NODE")
  tar -C "$2" --numeric-owner -cf "$parts/layer.tar" .
  printf '{"os":"linux","architecture":"%s","config":%s,"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
    "$(dpkg --print-architecture)" "${3:-"{}"}" "$(sha256sum <"$parts/layer.tar" | cut -c-64)" >"$parts/config.json"
  echo "[{\"Config\":\"config.json\",\"RepoTags\":[\"$1\"],\"Layers\":[\"layer.tar\"]}]" >"$parts/manifest.json"
  tar -C "$parts" -c manifest.json config.json layer.tar | load_image >>"$NODE/images.log"
  rm -r "$parts"
}

refuse() { echo "$1" && exit 1; }

check() {
  [ "$(uname)" = Linux ] || refuse "this machine does not run Linux"
  [ "$(id -u)" = 0 ] || refuse "a node needs root"
  [ -d /sys/fs/cgroup/memory ] || refuse "this machine has no cgroup v1"
  [ -w /sys/fs/cgroup/memory ] || refuse "the control groups are read-only"
  grep -qw overlay /proc/filesystems || refuse "the kernel has no overlayfs"
  [ -d /proc/sys/net/bridge ] || refuse "the kernel has no br_netfilter"
  unshare --cgroup --net --mount --uts --ipc --pid --fork --mount-proc true || refuse "namespaces are not allowed"
}

# wrap NAME PROGRAM makes a command for an unpacked program that needs unpacked libraries.
wrap() {
  local libraries
  libraries=$(echo "$tools"/debian/usr/lib/*-linux-gnu)
  printf '#!/bin/sh\nLD_LIBRARY_PATH=%s XTABLES_LIBDIR=%s/xtables exec %s "$@"\n' \
    "$libraries:${libraries/\/usr\/lib\//\/lib\/}" "$libraries" "$tools/debian/$2" >"$tools/bin/$1"
  chmod +x "$tools/bin/$1"
}

install() {
  local package
  micromamba create -q -y -p "$tools" -c conda-forge kubernetes-{server,node,client}=1.34.3 etcd=3.4.16 \
    kubernetes-helm=4.2.0 coredns=1.8.4 docker-compose=5.5.1
  # Unpacked, because an installation would start their services.
  mkdir -p "$tools/debian" && cd "$tools/debian"
  apt-get download -qq -o APT::Sandbox::User=root containerd runc containernetworking-plugins busybox-static \
    nftables libnftables1 libnftnl11 libjansson4 libxtables12 libmnl0 libedit2 \
    docker.io libdevmapper1.02.1 iptables libnetfilter-conntrack3 libnfnetlink0
  for package in *.deb; do dpkg -x "$package" . && rm "$package"; done
  wrap nft usr/sbin/nft
  wrap iptables usr/sbin/iptables-nft
  wrap dockerd usr/sbin/dockerd
}

# shellcheck disable=SC2317 # it is a trap
clean() {
  if kill -KILL "${inside:-}" 2>&-; then wait "$inside" || true; fi # unshare takes all processes with it
  for group in "${groups[@]}"; do
    for _ in {1..40}; do find "$group" -depth -type d -delete 2>&- && break; sleep 0.1; done
  done
  rm -rf --one-file-system "$NODE"
}

# run makes a control group below our own in each hierarchy, and removes them and the files afterwards.
run() {
  check >&2
  NODE=$(mktemp -d) groups=() && export NODE
  trap clean EXIT
  while read -r name _ path; do
    group=/sys/fs/cgroup/$name$path/node-${NODE##*.}
    mkdir "$group" && groups+=("$group")
    case $name in
    cpuset) for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" >"$group/$file"; done ;;
    cpu | cpu,*) echo 4096 >"$group/cpu.shares" ;; # or a dozen programs would share the weight of one
    esac
  done < <(hierarchies)
  (
    for group in "${groups[@]}"; do echo $BASHPID >"$group/cgroup.procs"; done
    exec unshare --cgroup --net --mount --uts --ipc --pid --fork --kill-child --mount-proc \
      "$self" inside "$tools" "$@"
  ) <&0 &
  inside=$!
  wait $inside
}

# isolate hides the machine. In a new cgroup namespace, a fresh mount shows only our own groups.
isolate() {
  umount -R /sys && mount -t sysfs -o ro sysfs /sys && mount -t tmpfs tmpfs /sys/fs/cgroup
  while read -r name options _; do
    mkdir "/sys/fs/cgroup/$name" && mount -t cgroup -o "$options" cgroup "/sys/fs/cgroup/$name"
  done < <(hierarchies)
  mount --bind /proc/sys/net /proc/sys/net && mount --rbind /proc/sys /proc/sys && mount -o remount,bind,ro /proc/sys
  for entry in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1} \
    kernel/keys/root_max{keys=1000000,bytes=25000000}; do # the engines set these values, so they get private files
    file=$(mktemp -p "$NODE") && echo "${entry#*=}" >"$file" && mount --bind "$file" "/proc/sys/${entry%=*}"
  done
  printf 'nameserver %s\nsearch default.svc.cluster.local\n' $gateway >"$NODE/resolv.conf"
  mount --bind "$NODE/resolv.conf" /etc/resolv.conf
  for folder in /run /var/lib /var/log; do mount -t tmpfs tmpfs $folder; done
  hostname node
  ip link set lo up
}

inside() {
  [ $$ = 1 ] || { echo "node.sh: use run" >&2; exit 2; }
  export PATH=$tools/bin:$tools/debian/usr/bin:$tools/debian/usr/sbin:$PATH NODE_ENGINE=$1
  unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
  isolate
  # shellcheck source=/dev/null
  . "${self%/*}/$1.sh"
  echo "node.sh: $1 is ready after $SECONDS s" >&2
  export -f image load_image await daemon
  "${@:2}"
}

case ${1-} in
check) check ;;
install | run | inside)
  tools=$(realpath -m "${2:?a folder for the programs}")
  "$1" "${@:3}"
  ;;
*) echo "node.sh: check, install or run" >&2 && exit 2 ;;
esac
