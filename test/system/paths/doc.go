// Package paths checks that permissions, accounts, size limits and transforms hold on every way into and out of a
// server. Its table has a row for each way and a column for each rule. A cell is either checked with real clients, or
// says why the rule does not apply.
//
// A new protocol needs a sender or receiver in clients_test.go, and its rows in paths_test.go.
package paths
