apiVersion: v2
name: trellis
description: A cluster of Trellis message brokers with replicated JetStream
type: application
version: 0.1.0
kubeVersion: ">=1.25.0-0"
keywords: [nats, jetstream, mqtt, messaging]
