// Package consensus runs many Raft groups on one server. It is the only importer of hashicorp/raft, and knows no
// streams: a group replicates storage batches, and a Machine gives them meaning.
//
// The leader's machine decides, changes its memory, and submits the storage operations as a step. Waiting steps share
// an entry. Every replica writes committed steps to its own store, together with its position, so the store is the
// Raft snapshot. Followers also pass them to Machine.Follow.
//
// # Terms
//
//   - A leader epoch is the time in which one leader serves. It is named by the index of the entry that begins it, and
//     its entries are numbered from 1.
//   - A store epoch is one opening of the replica's storage session; see storage.Opening.
//   - An instance is one run of the Raft library for a group. The group's supervisor goroutine starts and replaces it.
//   - An incarnation identifies one copy of a replica's data on a server.
//
// # Invariants
//
//  1. A step is done when it is durable on a majority and on the leader, and can be read from the leader's store.
//  2. A leader serves once the entry that begins its epoch is applied. An entry applies only if it has the current
//     epoch and the next number, so no step lands on a state that it was not decided on.
//  3. Appending commands does not wait for the disk, so the syncs of leader and followers overlap. Three gates make
//     that safe. A follower answers when its log is durable. The commit index that a leader sends is capped at its own
//     durable index and at the end of the request. A step is written behind its entry, in the same session.
//  4. Term and vote are one document.
//  5. A member is a server plus an incarnation. A replica that may have lost anything gets a new one, and rejoins as a
//     learner. So does one whose log ends before an entry that the others know it to have confirmed.
//  6. A replica whose store fails, is full, or answers nothing for five seconds falls silent until the session is
//     reopened and its state reloaded.
//  7. A replica that may be an old copy helps to elect no candidate whose log ends before that of a replica that it can
//     reach; see probation. One whose applied entries contradict its leader's rejoins, and tells its machine that
//     the leader may lack them; see Status.Forked.
//  8. Time affects only liveness, how long a replica on probation waits for a server, and [Group.HoldsLease].
//
// Race builds and simulations assert the first five; see invariants.go.
//
// # Elections
//
// The library's timeouts are a backstop of 20 seconds. The Node detects failures per server: a broken connection, or
// two seconds without a byte; servers exchange a ping every 750 ms. A group's supervisor then replaces the library's
// instance, and one voter campaigns at once. Time that frames spend in the queue of a narrow link counts towards no
// limit.
//
// # Distance
//
// No limit counts entries that are merely on their way, and waits for another server grow with [Node.RoundTrip]. A
// follower is current while it accepts appends that reach the end of the leader's log (progress.go). A voter does
// not campaign before the candidate that it has chosen can have announced its victory.
//
// # Fair turns
//
// All groups share the link to a server. Their appends take turns for a window of unanswered bytes, which a group with
// little under way does not wait for (turn.go). Only the sender decides that, so it works with every release.
//
// # Log and catch-up
//
// The log is trimmed once all members have it. For a member that is down it is kept up to GroupOptions.LogBytes,
// within the store's budget; a leader keeps five times as much for one that is up. A replica that the log no longer
// reaches, and every new member, copies the state through Machine.CatchUp. A damaged replica first tries to repair its
// own state from the others, through a Repairer. If all replicas are damaged, that is the only way.
//
// Before other replicas are deleted or overwritten, the one that stays reads all its state (scrub.go). Package recovery
// has the states of a replica and their rights, and chooses the replica for a rescue; state.go applies its events.
//
// # Stored state
//
// A replica has a log, whose ID is the group's followed by the byte 5, and two documents: g/ID/vote and g/ID/position.
// Frames, entries and documents begin with a format number, and use none of the library's encodings.
//
// # Workarounds for the library
//
// These rely on behaviour that hashicorp/raft does not promise. library_test.go pins it, and [CheckLibrary] refuses any
// other version.
//
//  1. Its timeouts cannot be cut short, so a failover replaces the instance and lowers the new one's heartbeat timeout
//     to make it campaign (instance.go).
//  2. Its leadership transfer can stay in progress for ever, so Group.Transfer sends TimeoutNow itself.
//  3. It votes only for voters of its own membership, which can block a live majority when that is stale. The header of
//     a vote request evades the check (receive.go).
//  4. It panics on a read error, so GetLog answers from memory, without the data of commands that are not cached
//     (log.go).
//  5. It panics on a write error, so the stores report none, and a replica whose write failed falls silent (vote.go).
//  6. It writes term, vote term and candidate separately, so voteStore stages them into one document.
//  7. It counts the leader's copy of an entry before that is durable, and lets a follower commit beyond the request, so
//     commitFor caps the commit index.
//  8. It rejects an append that starts before the log, and the leader would back up for ever, so appendRequest drops
//     those entries.
//  9. It sends empty appends all the time, so the pipeline parks them to keep an idle group quiet. It sends none at a
//     commit, so followers that serve reads get one beside the pipeline (commitnotice.go).
//  10. It backs off for up to ten seconds, so the transport repeats failed calls itself.
//  11. Its heartbeat fast path races with its main loop, so SetHeartbeatHandler ignores it.
//  12. It limits an append only by its number of entries, and allocates that number for each. So the number is small,
//     and appendFrame shortens or lengthens the request in place.
//  13. Its snapshots are off, since the store is the snapshot. InstallSnapshot starts a catch-up, and changes the
//     metadata to say where the library continues (transport.go).
//  14. A congested link would end its lease, so heartbeats are answered and repeated locally meanwhile (congestion.go).
//  15. It may refuse one proposal and accept the next, so entries are numbered (invariant 2).
//
// # Design
//
//   - A refusal costs no write, and at most one round trip to a majority in 2 ms. With a round trip for each, refusals
//     take at least 1.5 times the CPU of nats-server, which confirms nothing. The lease is short so that followers
//     delay a vote by at most 4 ms, and failover stays fast. Only publishes that store nothing use it, because it
//     depends on clocks.
//   - The leader sends the commit index at once to followers that answer direct gets, so a get after a put does not
//     wait, and to those of the meta group, whose changes an API request waits for on several servers. Other followers
//     receive it every 2 ms, and apply several entries together.
//   - Failures are detected per server, not per group. Idle groups then send almost nothing, and all groups of a dead
//     leader elect at once.
//   - The remaining copy is read in full before others are deleted, because a current replica can be damaged where it
//     was not read. The price is a slower scale-down.
//   - Every replica starts on probation, because none can tell whether its store is a backup. The price is a wait of up
//     to 4 seconds for a server that is down.
//
// # Probation
//
// Every replica that starts is on probation until it has caught up with a leader. It asks the other servers of its
// group where their logs end, and votes for no replica whose log ends earlier. It waits for the answer of a server:
//
//   - that is down, until 4 seconds after its own server's start;
//   - that is connected, and slow to answer or still opening its replica, for 30 seconds;
//   - that is connected and has no replica, for 4 seconds, or 2 in a new group;
//   - that is a voter, without a limit if this replica has no entry although the group has run.
//
// It also follows no leader of a term before that of an entry which one of them has applied. Unless it is a founder, it
// waits for their answers in the same way before it follows any leader.
//
// # The lease
//
// For 2 ms after a majority has confirmed the leader, publishes that store nothing are answered at once. That assumes
// that the leader's monotonic clock or its wall clock keeps running, which holds for SIGSTOP and for a suspended
// machine.
package consensus
