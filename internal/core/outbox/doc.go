// Package outbox is the output queue of one connection or service.
//
// At most one goroutine writes to a [Transport] at a time. A sender that finds the [Outbox] idle writes directly,
// without blocking. Bytes that the transport does not take, and bytes that other senders bring meanwhile, are queued
// in order; a writer goroutine exists only until that queue is empty. The package also applies back-pressure to
// producers and reports slow consumers to the outbox's [Owner].
//
// # Design
//
//   - A producer waits briefly for a lagging receiver (up to 8 ms, a few times) instead of queueing. Queued output
//     costs another copy, and the receiver is often just waiting for a CPU. A receiver near max_pending stalls a
//     producer for at most 10 ms per read; an unbounded wait would let it block producers for good.
//   - The inbox of a service is different: nothing else keeps its messages, and its speed is the server's own. So
//     producers wait in turn for as long as it makes progress.
//   - Small writes are delayed only where that pays, which is for a receiver that several producers send to. Each
//     outbox finds that out by trying.
package outbox
