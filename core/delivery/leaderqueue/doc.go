// Package leaderqueue keeps the messages for a replicated stream while that has no leader.
//
// A stream without a leader has no subscription, so the [Table] lists the subjects of all streams in the cluster.
// Package delivery looks a subject up in its account's [Index] on a cache miss, and asks package admission what to do
// with the message. If that is to wait, the stream's copy goes into the stream's [Queue]. The subscribers get theirs at
// once: deferring the whole message would reorder it for them.
//
// A stream whose store has failed is *stopped*. It stays subscribed, to refuse requests and to keep the messages that
// cannot be queued, but for the queue it has no leader. A single server lists only such streams.
//
// # Replay
//
// A queue sends its messages in order through a [Batch], on its own goroutine, once there is interest in the subject
// and a leader has answered. The return of a store wakes it, and so does a client that finds interest. Otherwise it
// checks a [Stamp] every 100 ms.
//
//   - Clients add their plain messages behind the backlog, so their subscribers do not wait for it. Together, heavy
//     publishers get half of the replay's rate, so the queue empties under any load; see [Queue.CatchingUp].
//   - A request must not overtake the queue. After a planned change it waits. After an outage it waits for the first
//     500 ms of the replay, and is then declined.
//   - After an outage, the backlog stays in the queue until the stream can store it; see [Pace]. In the stream's inbox
//     it would delay the requests of other servers.
//
// # Limits
//
//   - The queues share a quarter of the server's memory budget. A stream may take half of what the others leave free,
//     and an account two thirds. A message costs 256 bytes besides its content.
//   - A client whose message cannot be queued polls every 10 ms: for 1 s while new interest may be a leader's, and for
//     5 s in all while there is none. It may wait that long again after 30 s without a wait; see [Wait].
//
// Each index has its own lock, because that of the meta group is shared by all accounts.
package leaderqueue
