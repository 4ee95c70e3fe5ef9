// Package rowtest holds the tests and benchmarks that all SQL drivers share, beyond the conformance suite: a second
// writer, manual changes to the tables, and a crashing server. The drivers' tests call it.
package rowtest
