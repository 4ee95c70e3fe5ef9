// Package streaming tests the NATS Streaming server with stan.go and with raw protocol messages.
//
// The checklist runs on the memory and file drivers, and its core on SQLite and PostgreSQL; at full size all of it runs
// on all four. Tests of signals and kills use the daemon, and the others a server in the test process.
package streaming
