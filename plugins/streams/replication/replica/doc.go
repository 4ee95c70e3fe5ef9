// Package replica joins a stream of the engine and a consensus group into one server's replica of a replicated stream.
//
// The leader's engine works as on a single server, but its write batches become steps of the group. Followers apply
// each committed step to memory, and the group writes it to their stores. Entries are taken above the store layer, so
// the servers may use different drivers and encryption keys.
//
// # Guarantees
//
//   - A publish, a confirmed acknowledgement or an API request succeeds only once it is durable on a majority.
//   - A rejection writes nothing. It waits for the commit of the state that it was decided on, and for a majority to
//     confirm the leadership, so conditional publishes are linearizable.
//   - A request whose outcome is open when leadership ends fails with engine.ErrUnknown, and must not be answered.
//   - A consumer that expects acknowledgements delivers a message only after that delivery is committed.
//   - Followers decide nothing. One whose state does not fit a step, or differs from the leader's at a periodic check,
//     copies the stream anew.
//   - Before a replica copies the stream, it keeps the messages of another history in a stray; see package fork.
//   - A damaged record is fetched from any replica that can read it, even one that is damaged elsewhere.
//   - A leader whose store fails to read messages passes its leadership to a replica that has just read them.
//
// Lookups are not linearizable: a follower, or a leader that is cut off, may return older data, but never data that is
// not committed. Volatile consumers exist only on the leader, and end with its leadership.
//
// # Goroutines
//
// The group calls the engine directly. The owner's callbacks run on a separate goroutine, which exists only while there
// is something to report, so they may wait for the stream.
//
// # Design
//
//   - Ephemeral consumers are replicated too, so they need no home server and survive a change of leader. Of an ordered
//     consumer only an old position is, because its client repairs a mismatch at once. If the consumer were lost, the
//     client would notice only after two missed heartbeats.
//   - Payloads are written twice, to the Raft log and to the stream, with one sync. The stream's log cannot serve as
//     both: it has holes, and must not show uncommitted messages. Large entries leave the file cache once they are
//     synced, because they are rarely read and filling the cache costs more than the write.
package replica
