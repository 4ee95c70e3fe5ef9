#!/bin/sh
# Makes the file system of the image in a new folder, from a clone of this
# repository:
#
#   deploy/container/root.sh FOLDER [PROGRAM]
#
# The Dockerfile runs it in its build stage. GOOS and GOARCH choose another platform.
# PROGRAM is the absolute path of a static build to take instead of compiling one.
set -eu
cd "$(dirname "$0")/../.."
root=${1:?usage: root.sh FOLDER [PROGRAM]}
mkdir "$root"
umask 022

mkdir -p "$root/usr/local/bin" "$root/etc/trellis" "$root/etc/ssl/certs" "$root/data"
mkdir -m 1777 "$root/tmp"

if [ $# -gt 1 ]; then
	install -m 755 "$2" "$root/usr/local/bin/trellis"
else
	CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o "$root/usr/local/bin/trellis" ./cmd/trellis
fi
# What was written for images of nats-server or nats-streaming-server finds it on the PATH or in the top folder.
for name in nats-server nats-streaming-server; do
	ln -s trellis "$root/usr/local/bin/$name"
	ln -s usr/local/bin/trellis "$root/$name"
done

cp deploy/container/trellis.conf deploy/container/route-password.conf "$root/etc/trellis/"
echo 'trellis:x:10001:10001:Trellis message broker:/data:/sbin/nologin' >"$root/etc/passwd"
echo 'trellis:x:10001:' >"$root/etc/group"
# Names of linked containers are in a file.
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
authorities=/etc/ssl/certs/ca-certificates.crt
[ ! -e $authorities ] || cp $authorities "$root$authorities"
