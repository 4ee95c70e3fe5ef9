# Alert rules for Trellis. List this file under rule_files, and name the scrape job "trellis".
# The thresholds are starting points; docs/reference/metrics.md describes the metrics.
groups:
  - name: trellis-server
    rules:
      - alert: TrellisDown
        expr: up{job="trellis"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer on its monitoring port."
      - alert: TrellisUnhealthy
        expr: max by (instance) (gnatsd_healthz_status) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} fails its health check; /healthz?details=1 gives the causes."
      - alert: TrellisRestarting
        expr: changes(process_start_time_seconds{job="trellis"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 15 minutes."
      - alert: TrellisSlowConsumers
        expr: increase(gnatsd_varz_slow_consumers[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has detected slow consumers, which may have lost messages."
      - alert: TrellisMessagesDropped
        expr: increase(gnatsd_dropped_messages_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has dropped messages: {{ $labels.cause }}. Its log names the receivers."
      - alert: TrellisMemoryPressure
        expr: gnatsd_memory_pressure == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses over three quarters of its memory, and has shrunk its caches."
      - alert: TrellisConnectionsNearLimit
        expr: gnatsd_varz_connections / (gnatsd_varz_max_connections > 0) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of max_connections."

  - name: trellis-topology
    rules:
      - alert: TrellisRouteLost
        expr: >-
          max by (instance) (gnatsd_varz_remotes) < max by (instance) (max_over_time(gnatsd_varz_remotes[1h]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has fewer cluster peers than within the last hour."
      - alert: TrellisGatewayDown
        expr: gnatsd_gatewayz_peer_outbound_connections == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot send to the cluster {{ $labels.remote_gateway_name }}."
      - alert: TrellisLeafRemoteDown
        expr: gnatsd_leafz_remote_connected == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not connected to its remote {{ $labels.remote }}."

  - name: trellis-jetstream
    rules:
      - alert: TrellisNoMetaLeader
        expr: gnatsd_jsz_meta_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no meta leader, so streams cannot be created or changed."
      - alert: TrellisStreamsLeaderless
        expr: gnatsd_jsz_streams{status="leaderless"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} streams on {{ $labels.instance }} have no leader and accept no messages."
      - alert: TrellisStreamsDegraded
        expr: gnatsd_jsz_streams{status="degraded"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} streams on {{ $labels.instance }} have a replica that is offline or behind."
      - alert: TrellisFileStorageNearLimit
        expr: gnatsd_varz_jetstream_stats_storage / (gnatsd_varz_jetstream_config_max_storage > 0) > 0.85
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file storage limit."
      - alert: TrellisMemoryStorageNearLimit
        expr: gnatsd_varz_jetstream_stats_memory / (gnatsd_varz_jetstream_config_max_memory > 0) > 0.85
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory storage limit."
      - alert: TrellisConsumerLagGrowing
        expr: >-
          max by (account, stream_name, consumer_name) (
            jetstream_consumer_num_pending{is_consumer_leader="true"} > 10000
            and deriv(jetstream_consumer_num_pending[10m]) > 0
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            The consumer {{ $labels.consumer_name }} of {{ $labels.stream_name }} in {{ $labels.account }} is
            {{ $value | humanize }} messages behind, and its lag grows.
      - alert: TrellisMirrorBehind
        expr: max by (account, stream_name) (jetstream_stream_mirror_lag) > 10000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.stream_name }} in {{ $labels.account }} lacks {{ $value }} messages."
      - alert: TrellisTransferFailing
        expr: >-
          max by (kind, account, stream_name, name) (
            gnatsd_transferz_stalled == 1 or increase(gnatsd_transferz_missed_total[15m]) > 0
            or (gnatsd_transferz_missed_total > 0 unless gnatsd_transferz_missed_total offset 15m)
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            The {{ $labels.kind }} {{ $labels.name }} of {{ $labels.stream_name }} in {{ $labels.account }} is stalled
            or has missed messages; trellis doctor says why.
      - alert: TrellisMetricsOmitted
        expr: gnatsd_jsz_omitted > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} exports no series for some of kind {{ $labels.kind }}; see metrics_limit."

  - name: trellis-stores-and-plugins
    rules:
      - alert: TrellisDependencyDown
        expr: gnatsd_dependency_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.dependency }} fails on {{ $labels.instance }}; trellis doctor gives the cause."
      - alert: TrellisStoreOffline
        expr: gnatsd_storez_online == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The store {{ $labels.store }} on {{ $labels.instance }} is not writable."
      - alert: TrellisStoreFailed
        expr: increase(gnatsd_storez_reopened[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The store {{ $labels.store }} on {{ $labels.instance }} was reopened after a failure; see the log."
      - alert: TrellisStoreDamaged
        expr: gnatsd_storez_damaged > 0
        labels: {severity: critical}
        annotations:
          summary: "The store {{ $labels.store }} on {{ $labels.instance }} has damaged data."
      - alert: TrellisReloadRefused
        expr: gnatsd_config_last_reload_successful == 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has refused a reload, and its next start may fail; run trellis doctor."
      - alert: TrellisPluginDown
        expr: gnatsd_pluginz_running == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The plugin {{ $labels.plugin }} on {{ $labels.instance }} does not respond."
      - alert: TrellisPluginRestarting
        expr: increase(gnatsd_pluginz_restarts[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "The plugin {{ $labels.plugin }} on {{ $labels.instance }} keeps restarting."
      - alert: TrellisPluginVersionsDiffer
        expr: max by (plugin) (gnatsd_pluginz_version_mismatch) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The plugin {{ $labels.plugin }} differs between the servers of the cluster."
      - alert: TrellisGrantNearlyFull
        expr: gnatsd_grant_usage_ratio >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.holder }} on {{ $labels.instance }} nearly fills the grant {{ $labels.grant }}."
      - alert: TrellisTransformFailing
        expr: rate(gnatsd_transformz_failures[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Calls of the transform {{ $labels.transform }} on {{ $labels.instance }} fail."
      - alert: TrellisAuthenticatorFailing
        expr: rate(gnatsd_authenticatorz_failures[2m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The authenticator {{ $labels.authenticator }} on {{ $labels.instance }} fails, so logins fail."

  - name: trellis-protocols
    rules:
      - alert: TrellisWebhookDown
        expr: gnatsd_webhooks_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The webhook {{ $labels.endpoint }} on {{ $labels.instance }} is down; trellis doctor says why."
      - alert: TrellisWebhookBehind
        expr: max by (endpoint) (gnatsd_webhooks_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The webhook {{ $labels.endpoint }} is {{ $value | humanizeDuration }} behind; trellis doctor has its last
            error.
      - alert: TrellisMQTTHandshakesRefused
        expr: rate(gnatsd_mqtt_refused_handshakes_total[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps refusing MQTT clients, with the reason {{ $labels.reason }}."
      - alert: TrellisWebSocketHandshakesRefused
        expr: rate(gnatsd_websocket_refused_handshakes_total[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps refusing WebSocket clients, with the reason {{ $labels.reason }}."
