#!/bin/sh
# Makes a machine out of the namespaces that it is started in: the files of the one
# around it, read-only, with folders of the test's own where a broker is installed.
#
#   boot.sh FOLDER REPOSITORY CACHE COMMAND...
#
# FOLDER is where these folders are; REPOSITORY is to be found in /run/repository, and
# CACHE, the Go tool's, stays writable. The command becomes the first process.
set -e
folder=$1
repository=$2
cache=$3
shift 3
mount --make-rprivate /
mount --bind "$cache" "$cache"
mount --bind "$folder" "$folder"
mount -o remount,bind,ro /
mount -t tmpfs tmpfs /run
mkdir /run/machine /run/repository
mount --bind "$repository" /run/repository
mount --bind "$folder" /run/machine
# A machine that installs packages gets a writable layer over /usr.
if [ -d /run/machine/overlay ]; then
  mkdir /run/machine/overlay/upper /run/machine/overlay/work
  mount -t overlay -o lowerdir=/usr,upperdir=/run/machine/overlay/upper,workdir=/run/machine/overlay/work overlay /usr
fi
for at in etc usr/local/bin usr/lib/systemd/system var/lib var/log tmp; do
  [ -d "/$at" ] || continue
  mkdir -p "/run/machine/$at"
  mount --bind "/run/machine/$at" "/$at"
done
chmod 1777 /tmp
ip link set lo up
exec "$@"
