// Package cache keeps copies of messages in memory, so that readers need not ask the store: the [Tail] of a stream for
// consumers that are caught up, and the [Values] that key-value clients read.
//
// A cached record is immutable, so a reader may keep using it after it has been evicted. The caches never decide
// whether a message exists; the stream's index does.
package cache
