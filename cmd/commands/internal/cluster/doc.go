// Package cluster is `trellis cluster`: the administration of a JetStream cluster that the nats command lacks.
package cluster
