#!/bin/sh
# Creates the service account before the files are unpacked, because its group owns the configuration file.
set -e

getent group trellis >/dev/null || groupadd --system trellis
getent passwd trellis >/dev/null ||
  useradd --system --gid trellis --home-dir /var/lib/trellis --no-create-home --shell /usr/sbin/nologin \
    --comment 'Trellis message broker' trellis
