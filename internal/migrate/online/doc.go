// Package online moves the streams and consumers of running accounts to Trellis. It is the body of `trellis migrate`,
// and is an ordinary client of both sides. The old side is nats-server 2.10 or later, or Trellis.
//
// # State
//
// The command keeps nothing of its own, so it can be killed at any moment and run again anywhere. A copy on the new
// side knows its original and whether it is still closed; see package transfer. A closed original has its subjects in
// its own metadata, and a paused consumer a telltale deadline, so a rollback needs the old side alone.
//
// # Reading
//
// Every consumer of an interest or work queue stream changes what that retains, so those streams are read only with
// STREAM.MSG.GET. Others are read through a direct consumer. Snapshots would not do: they cannot be resumed, older
// versions have none of memory streams, and they hold back removals meanwhile.
//
// A copy always has a superset of what its original has up to the copy's last sequence. Equal numbers of messages then
// prove equal sequences, and a surplus is found from the original's list of deleted sequences, or by reading it again.
// Each span of messages is verified once, against a checksum that the new side computes from its store.
//
// # Closing
//
// An update that replaces a stream's subjects is the only reversible way to stop its publishers: sealing is final, and
// limits make sources drop messages. Messages that were queued before the update are still stored, so a publish that is
// certain to be rejected follows them through the queue, and its error names the final sequence.
//
// Republishing does not repeat what a closed stream has missed. So streams are closed in stages, along the flow of
// their messages, and opened in the reverse order; see topology.stages.
//
// # What is still to come
//
// After a move, clients must get what they would have got without it. Equal contents do not prove that. Where the
// command cannot know, it refuses and names a remedy; see topology.problems.
//
// Mirrors and sources cannot be stopped without losing their position. They come to rest when their upstreams are
// closed, in any of the given accounts. One whose upstream stays goes on, and its copy continues from wherever it was
// taken. The lag that nats-server reports can be two messages short, so a position comes from the newest source header.
// If that message is gone, the follower must be seen idle, and with room, after the upstream's last message.
//
// A consumer's info has counts, but no sequences. The new side therefore errs towards redelivering. It must not
// keep or delete a message on a guess, so a stream whose exhausted messages cannot be told apart is refused.
// TestMigratedTwin in test/compat/differential compares the result with a server that was not moved.
//
// # Commit point
//
// The first request that opens a copy is the commit point. A failure before it reopens the old side, but for the
// streams that have moved earlier. After it, both sides could take messages under the same sequences, so only the
// operator decides to go back.
package online
