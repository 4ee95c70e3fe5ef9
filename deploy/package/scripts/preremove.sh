#!/bin/sh
# Stops and disables the service when the package is removed, but not when it is upgraded.
# For a removal, dpkg passes "remove" and rpm passes 0.
set -e

case $1 in
  remove | 0) ;;
  *) exit 0 ;;
esac

if [ -d /run/systemd/system ]; then
  systemctl stop trellis.service || true
fi
if command -v systemctl >/dev/null; then
  systemctl --no-reload disable trellis.service || true
fi
