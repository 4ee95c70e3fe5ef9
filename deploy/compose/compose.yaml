# Three Trellis servers with replicated JetStream. docs/guides/daemon/kubernetes.md says how to run them.
name: trellis

x-server: &server
  build: {context: ../.., dockerfile: deploy/container/Dockerfile}
  command: [-c, /etc/trellis/config/trellis.conf]
  restart: unless-stopped
  read_only: true
  tmpfs: ["/tmp:mode=1777"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits: {nofile: 65536}
  # Lame duck mode. The limit is lame_duck_duration plus 100 seconds.
  stop_signal: SIGUSR2
  stop_grace_period: 130s
  # Healthy means that the cluster has a leader and this server's replicas have caught up. No service may wait for
  # another one's health, because one server alone never gets there.
  healthcheck:
    test: [CMD, trellis, health]
    interval: 5s
    timeout: 10s
    retries: 3
    start_period: 24h

x-environment: &environment
  TRELLIS_ROUTE_PASSWORD: "${TRELLIS_ROUTE_PASSWORD:?set it in .env to a secret}"

x-config: &config ./config:/etc/trellis/config:ro
x-plugins: &plugins ./plugins:/plugins:ro

# Clients need no credentials yet, so the ports are published on the loopback address only.
services:
  trellis-1:
    <<: *server
    environment: {<<: *environment, TRELLIS_SERVER_NAME: trellis-1}
    ports: ["127.0.0.1:4222:4222", "127.0.0.1:8222:8222"]
    volumes: ["data-1:/data", *config, *plugins]
  trellis-2:
    <<: *server
    environment: {<<: *environment, TRELLIS_SERVER_NAME: trellis-2}
    ports: ["127.0.0.1:4223:4222", "127.0.0.1:8223:8222"]
    volumes: ["data-2:/data", *config, *plugins]
  trellis-3:
    <<: *server
    environment: {<<: *environment, TRELLIS_SERVER_NAME: trellis-3}
    ports: ["127.0.0.1:4224:4222", "127.0.0.1:8224:8222"]
    volumes: ["data-3:/data", *config, *plugins]

volumes:
  data-1:
  data-2:
  data-3:
