// Package report has the JSON documents that describe replication to clients and operators: the cluster block of the
// JetStream API, meta_cluster in /jsz, and /raftz. Their formats are those of nats-server.
package report
