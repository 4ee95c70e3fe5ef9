// Package record keeps the documents of JetStream that the clients of tests receive, for test/compat/schemas to hold
// against the published schemas.
package record
