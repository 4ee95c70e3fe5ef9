apiVersion: v2
name: trellis
description: A Trellis message broker, or a cluster of them with replicated JetStream
type: application
version: 0.5.0
kubeVersion: ">=1.25.0-0"
keywords: [nats, jetstream, mqtt, messaging]
