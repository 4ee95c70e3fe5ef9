// Package setaside defines how the catalogue of logs records a replica whose damaged store was set aside. The store
// layer writes such entries, and the engine reads and removes them. Package recovery says what they mean for a group.
package setaside

// The entry is the stream's log with LogNumber, in a store that cannot be configured: StorePrefix, followed by the name
// of the damaged one.
const (
	LogNumber   = 6
	StorePrefix = "(set aside)"
)
