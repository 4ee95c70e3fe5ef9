// Package paths checks that permissions, accounts, size limits and transforms hold on every way into and out of a
// server, and on every way in which the server copies, reads or publishes a message for a user. Its table has a row
// for each way and a column for each rule. A cell is either checked with real clients, or says why the rule does not
// apply.
//
// A new protocol needs its rows in paths_test.go, and a new feature of the server in services_test.go. The feature also
// belongs in leaks_test.go, which uses features at random and searches for a secret.
//
// The rows of NATS Streaming need stan.go, which this package must not import; package
// plugins/streaming/internal/stantest runs them.
package paths
