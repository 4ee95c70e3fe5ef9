// Package outbox is the output queue of one connection or service.
//
// At most one goroutine writes to a [Transport] at a time. A sender that finds the [Outbox] idle writes directly,
// without blocking. Bytes that the transport does not take, and bytes that other senders bring meanwhile, are queued
// in order; a writer goroutine exists only until that queue is empty. The package also applies back-pressure to
// producers and reports slow consumers to the outbox's [Owner].
package outbox
