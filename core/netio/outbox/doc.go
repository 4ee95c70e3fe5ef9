// Package outbox is the output queue of one connection or service.
//
// At most one goroutine writes to a [Transport] at a time. A sender that finds the [Outbox] idle writes directly,
// without blocking. Bytes that the transport does not take, and bytes that other senders bring meanwhile, are queued
// in order; a writer goroutine exists only until that queue is empty. The package also applies back-pressure to
// producers and reports slow consumers to the outbox's [Owner].
//
// # Levels of an inbox
//
// The fractions are those of the server's memory; package budget has the other parts.
//
//   - A client waits when the inbox has three quarters of its own limit. It also waits when all inboxes together have
//     3/16, and this one has more than an equal share.
//   - While a stream waits for a store that makes progress, its inbox is paced. A client that has over 256 KiB in it
//     then waits as soon as the inbox has 4 MiB. Without further progress, pacing ends after twice the time that it
//     has lasted, but after at least 250 ms and at most 2 seconds.
//   - Once a wait has failed, the inbox may grow to its share of 1/4. It drops further messages.
//   - Other servers may exceed the inbox's own limit by 32 MiB, which gives them time to pause their clients.
//   - A leaf node that has been asked to pause is read until the inboxes have 3/8, and then only as fast as the inbox
//     drains.
//   - On a leaf node, a flood waits when the queues to hubs have 1/8, or one has three quarters of its own limit.
//
// # Design
//
//   - A producer waits briefly for a lagging receiver (up to 8 ms, a few times) instead of queueing. Queued output
//     costs another copy, and the receiver is often just waiting for a CPU. A receiver near max_pending stalls a
//     producer in proportion to what that sends; an unbounded wait would let it block producers for good. Bounded waits
//     can still tie them to a slow client's rate for ever, so a [LaggardRule] can end them.
//   - The inbox of a service is different: nothing else keeps its messages, and its speed is the server's own. So
//     producers wait in turn for as long as it makes progress.
//   - Small writes are delayed only where that pays, which is for a receiver that several producers send to. Each
//     outbox finds that out by trying.
package outbox
