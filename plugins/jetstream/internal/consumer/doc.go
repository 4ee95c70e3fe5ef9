// Package consumer serves the consumers of a stream.
//
// The engine keeps each consumer's position and ack state. This package adds what clients see: creation and updates,
// the subjects for pull requests, acknowledgements and flow control, advisories, dead letters and inactivity. Package
// delivery chooses the client for each message, and package selector applies filters, transforms and order per key.
//
// A [Set] holds the consumers of one stream and receives their messages from the stream's inbox. Each
// [Consumer] is an actor: other goroutines post tasks to it, and its own goroutine exists only while it has work. For
// a consumer that has caught up, the turn that has stored a message or read a pull request takes its place.
// While commits are slow, as between distant replicas, a pull consumer overlaps them; see pipeline.go.
//
// Forwards and dead letters share a copier, which publishes a message until a stream acknowledges it. It keeps only
// sequences, and reads a message again for each retry. The engine's ack state is all that is stored.
//
// Lock order: Set.retentionMu, Set.changeMu, the lock of a name, claims.mu, Set.mu, Consumer.mailbox.
package consumer
