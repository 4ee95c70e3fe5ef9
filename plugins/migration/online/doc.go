// Package online moves the streams and consumers of running accounts to Trellis. It is the body of `trellis migrate`,
// and is an ordinary client of both sides. The old side is nats-server 2.10 or later, or Trellis. [Back] goes the
// other way; see "Going back".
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
// A consumer's info has counts, but no sequences. Those of its unacknowledged messages come from a snapshot; see
// unacked.go. Without one, the new side errs towards redelivering. It must not keep or delete a message on a guess, so
// a stream whose exhausted messages cannot be told apart is refused.
// TestMigratedTwin in test/compat/differential compares the result with a server that was not moved.
//
// # Commit point
//
// The first request that opens a copy is the commit point. A failure before it reopens the old side, but for the
// streams that have moved earlier. After it, both sides could take messages under the same sequences, so only the
// operator decides to go back.
//
// # Going back
//
// [Back] copies from Trellis to nats-server, which takes sequences and consumers' states only in a restore. A restore
// cannot be continued, so the applications are stopped, and each stream goes in one piece from a snapshot into a
// restore.
//
// A restore that is cut short leaves a working stream. So a copy is restored closed: it has other subjects, and
// metakey.Origin marks it as one that a later run may delete. All copies are verified before the first is opened. The
// mark then goes, because an application that creates its stream again would otherwise meet another configuration. An
// unmarked stream is never touched, and counts as moved only if it equals the original.
//
// Both servers end a snapshot or restore that makes no progress for five seconds. So a restore adapts its batches to
// the server's pace, and sends empty frames while it waits for the snapshot; see restore.go. Once a side has ended one
// all the same, the streams take turns, and that side's snapshots come in small chunks that can be acknowledged early.
//
// The plan must name all that Trellis keeps and nats-server refuses or reads otherwise. A test in
// test/compat/differential requires a case or a reason for each documented difference; see back_rows_test.go there.
//
// nats-server takes a source's position from the last Nats-Stream-Source header that it has stored, and starts over if
// the upstream's identity in that header has changed, as it does in a restore. So the identities are erased. If the
// message with the position is gone, a placeholder with such a header is restored at an unused sequence, and deleted
// once all replicas have it. Mirrors and sources run as soon as they are restored, so upstreams go first.
//
// In a cluster, the leader reports a follower as current once it has the Raft log, which has none of the restored
// messages. It learns that they are missing only when the follower asks for them, and never that the follower has
// removed some. Only the system account can ask a follower for its state. So each replica of a closed copy is made the
// leader once, and compared.
//
// # Refusals
//
// A cutover refuses each of these, and names the remedy that stands in brackets.
//
//   - A work queue or interest stream without a stream that copies it, or the reverse (move them together, with all
//     their accounts; or drain it and remove the source for the move).
//   - One of two streams of which one republishes into the other (move them together, or remove republish for the
//     move).
//   - Messages that an unknown stream has republished, or an excluded one that may republish into another account (move
//     it too; --ignore if nothing of it arrives any more).
//   - An empty stream, work queue or interest stream that an account which is not given can publish into (add the users
//     of that account and of the system account; --ignore STREAM if it does not republish there).
//   - A transform of a stream or consumer that the new side lacks (deploy it there, or --ignore).
//   - A deliver transform on the old side (remove it for the move; --ignore if it exempts the user).
//   - Trellis's first release as the old side, which does not report its transforms (upgrade it; --ignore
//     unreported-transforms if the two items above do not apply).
//   - A last_per_subject consumer that has not finished its selection, after deletions, on a mirror, or in a cluster
//     with updates within a second of its creation (let it read on; --ignore CONSUMER accepts superseded messages).
//   - A consumer with more unacknowledged messages than match its filter, or with deliver_policy last on several
//     subjects and its first message unacknowledged (let it finish them; --ignore CONSUMER goes by the present filter).
//   - An interest stream whose message may have reached one consumer's max_deliver while another still holds it (let
//     the slower consumers catch up, if need be with the publishers stopped).
//   - Republishing in a circle, or by a copy of a stream that stays (remove republish for the move).
//   - A source whose position is unknown: its newest messages are gone, and it is behind, full or failing (let it catch
//     up and make room, or stop its consumers and publish one more message upstream).
//   - A source with a duplicate_window that is behind, and may have dropped its next message (let it catch up and make
//     room; --ignore STREAM accepts the duplicate).
//   - An external upstream that may be in another given account (allow the request or subscription that it names).
//   - A schedule or delete marker that is republished into a closed stream (try again when none is due).
//   - A subject that is not UTF-8, in a work queue or interest stream (set allow_direct, or finish that message).
//   - Streams that exceed the new side's limits, alone or together (raise the limit, or lower max_bytes; --replicas;
//     --drop-placement).
//   - A setting that the new side refuses, such as max_consumers or max_msg_size below what is there (change it on the
//     old side).
//   - A stream or consumer without a leader (bring its servers back).
//   - Another stream with the same name or subjects on the new side (delete it there).
//   - A stream that has moved, and was then deleted on the new side (--exclude; or rollback, to copy it again).
//   - Users of the two sides in different orders (correct the order).
//   - Copies, when the old side has no streams (correct --from, or delete them).
//   - A stream that is open on both sides (rollback with --to).
//   - A consumer that delivers on both sides (pause or delete it on the old side).
package online
