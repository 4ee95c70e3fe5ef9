#!/bin/sh
# Restarts a running server after an upgrade. A first installation starts nothing: nats-server may have the ports.
# dpkg passes "configure" and the previous version, if any. rpm passes the number of installed versions.
set -e

case $1 in
  configure) upgrade=${2:+yes} ;;
  1) upgrade='' ;;
  [0-9]*) upgrade=yes ;;
  *) exit 0 ;;
esac

# The package does not own these folders, so removing it leaves them alone.
for folder in /var/lib/trellis /var/log/trellis; do
  [ -e $folder ] || install -d -o trellis -g trellis -m 750 $folder
done

if [ -z "$upgrade" ] && command -v nats-server >/dev/null; then
  echo 'To replace nats-server, see "Taking over from nats-server" in' \
    '/usr/share/doc/trellis/docs/guides/daemon/install.md.'
fi

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload || true
if [ -n "$upgrade" ]; then
  systemctl try-restart trellis.service || echo 'Trellis did not restart: see systemctl status trellis' >&2
fi
