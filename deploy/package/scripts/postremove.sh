#!/bin/sh
# Unloads the removed unit. The data, the logs and the account that owns them stay, even after a purge.
set -e

if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
fi
