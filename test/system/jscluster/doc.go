// Package jscluster tests clustered JetStream as clients and operators see it: with nats.go, raw API requests and the
// nats command. Most servers run in the test's process, on virtual time. Those that are killed are child processes,
// and those that need a database server or S3 run in real time. The files named meta drive
// plugins/streams/replication/meta on real servers, without the JetStream API.
package jscluster
