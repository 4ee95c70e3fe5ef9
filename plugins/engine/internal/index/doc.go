// Package index is the in-memory index of one stream: the subject and size of every message, and the messages of
// every subject. It holds no payloads and does no I/O. An [Index] is not safe for concurrent use, not even for
// queries; the stream's lock guards it.
package index
