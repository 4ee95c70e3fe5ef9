#!/bin/sh
# Mounts a container's volumes on a read-only root, and becomes the first process of the mount and process namespaces
# that it is started in. The program changes the root and the user.
#
#   container.sh ROOT SOURCE:TARGET:MODE... -- NAME=VALUE... PROGRAM ARGUMENT...
#
# MODE is ro or rw. ROOT.pid gets the process id, as seen from outside.
set -e
root=$1
shift
read -r pid _ </proc/self/stat
echo "$pid" >"$root.pid"
mount --bind "$root" "$root"
mkdir -p "$root/proc" "$root/dev"
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
while [ "$1" != -- ]; do
  source=${1%%:*} rest=${1#*:}
  target=$root${rest%:*}
  if [ -d "$source" ]; then
    mkdir -p "$target"
  else
    mkdir -p "${target%/*}"
    touch "$target"
  fi
  mount --bind -o "${rest#*:}" "$source" "$target"
  shift
done
shift
mount -o remount,bind,ro "$root"
exec env -i "$@"
