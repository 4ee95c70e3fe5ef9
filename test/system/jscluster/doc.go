// Package jscluster tests clustered JetStream as clients and operators see it: with nats.go, raw API requests and the
// nats command. Most servers run in the test's process; those that are killed are child processes.
package jscluster
