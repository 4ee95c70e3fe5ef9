#!/usr/bin/env bash
# Runs a package's tests for Windows under Wine. .ci/platforms.sh starts it in new mount, network and pid namespaces, so
# the mounts and Wine's own processes end with it, and the only network is loopback.
#
#   wine.sh WINE_ROOT PROGRAMS GOROOT GOCACHE PACKAGE [FLAG...]
set -eu
readonly root=$1 programs=$2 goroot=$3 cache=$4 package=$5
shift 5

ip link set lo up
mount --rbind /dev "$root/dev"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/tmp"
mount --bind -o ro "$PWD" "$root/source"
mount --bind -o ro "$programs" "$root/programs"
mount --bind -o ro "$goroot" "$root/go"
mount --bind "$cache" "$root/cache"
echo 'root:x:0:0::/root:' >"$root/etc/passwd"

# The environment is new, because Wine fails with a TMPDIR that its root lacks. Wine calls that root Z:.
env -i HOME=/root WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml=' WINESERVER=/usr/lib/wine/wineserver64 \
  WINEPATH='Z:\go\bin' GOROOT='Z:\go' GOCACHE='Z:\cache' GOPROXY=off CGO_ENABLED=0 \
  TRELLIS_TEST_BINARY='Z:\programs\trellis.exe' TRELLIS_TEST_EXTENDED=1 TRELLIS_TOOLCHAINS=1 \
  "$(command -v unshare)" --root "$root" --wd "/source/$package" \
  /usr/lib/wine/wine64 "/programs/${package##*/}.test.exe" -test.v -test.timeout 25m "$@"
