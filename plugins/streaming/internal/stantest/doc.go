// Package stantest tests the NATS Streaming server with stan.go and with raw protocol messages.
//
// The checklist runs on the memory and file drivers, and its core on SQLite and PostgreSQL; at full size all of it runs
// on all four. Tests of kills use the program, and the others a server in the test process. Those run on virtual time
// unless they need PostgreSQL.
package stantest
