# Adds TLS for clients and routes: docker compose -f compose.yaml -f compose.tls.yaml up
# The certificate is for trellis-1, trellis-2, trellis-3 and the names that clients use. User 10001 must be able to
# read the files.
x-tls: &tls
  command: [-c, /etc/trellis/config/tls.conf]
  secrets: [tls.crt, tls.key, ca.crt]

services:
  trellis-1: *tls
  trellis-2: *tls
  trellis-3: *tls

secrets:
  tls.crt: {file: ./tls/tls.crt}
  tls.key: {file: ./tls/tls.key}
  ca.crt: {file: ./tls/ca.crt}
