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
// Mirrors and sources cannot be stopped without losing their position. Within an account they come to rest when their
// upstreams are closed. One with an external upstream goes on, and its copy continues from wherever it was taken.
//
// The first request that opens a copy is the commit point. A failure before it reopens the old side. After it, both
// sides could take messages under the same sequences, so only the operator decides to go back.
package online
