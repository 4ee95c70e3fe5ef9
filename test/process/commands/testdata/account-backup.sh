#!/usr/bin/env bash
# Writes the folder account-backup from the empty JetStream server at NATS_URL. The committed folder comes from
# nats-server 2.15.2 and version 0.5.1 of the nats command.
set -eu
cd "$(dirname "${BASH_SOURCE[0]}")"
nats stream add ORDERS --subjects 'orders.>' --defaults
nats publish orders.new 'order {{Count}}' --count 6 --header Tag:twö --jetstream
nats stream add COPY --source ORDERS --defaults
until nats stream get COPY 6; do sleep 0.1; done
for sequence in 1 4 6; do nats stream rmm ORDERS "$sequence" --force; done
nats consumer add ORDERS billing --pull --ack explicit --wait 1s --defaults
nats consumer next ORDERS billing --ack
nats consumer next ORDERS billing --no-ack
nats kv add prefs --history 2
nats kv put prefs colour red
nats kv put prefs colour blue
nats kv put prefs size large
nats kv del prefs size --force
nats object add files
echo 'some text' | nats object put files --name note.txt --force
nats stream add CACHE --subjects 'cache.>' --storage memory --defaults
nats publish cache.a cached --jetstream
rm -rf account-backup
nats account backup account-backup --force
