// Package controller makes the streams that a server stores match their assignments. JetStream feeds it from the meta
// group, through a [Feed], and NATS Streaming from its registry.
//
// Each assigned stream has a [Copy]. That is a plain stream of the engine while no other server has one, and otherwise
// a replica. [Next] decides what to do with a copy; it has no clock and no side effects. The copy's goroutine carries
// the action out, and the frontend's [Service] serves the result to clients.
//
// # Restored servers
//
// A server cannot tell whether its store is an old backup, so it trusts nothing that it finds at the start:
//
//  1. It acts on assignments only once they are confirmed to be current.
//  2. It founds a group only if the assignment began to ask for that group after the confirmation, or if the cluster
//     itself was founded since the start. Otherwise the group may have run already, so the copy joins without a vote.
//     If no server has a group, the automatic rescue starts one from the best copy.
//  3. It deletes data only when a committed change says so. Data without an assignment is a [Stray]: it is deleted if
//     the cluster has disowned it, adopted if the cluster has never had it, and otherwise kept offline.
//  4. Before it deletes the copy of a stream that lives on elsewhere, it compares the two, and keeps the messages of
//     another history; see package fork.
//
// # Restored clusters
//
// A cluster that is founded on backups has no assignment for their replicas. The servers compare their copies, and the
// one with the best has the stream adopted, in a lineage above all of theirs. It ends its old group as after a
// scale-down, which applies its log, and founds a new one. The old members' names therefore do not matter. A copy that
// turns up later with more messages becomes a stray, and is not overwritten.
//
// # Moves between stores
//
// When an assignment names another store, the stream's leader gives one member at a time its turn, and itself the last;
// see [NextTurn]. The turn is recorded in the assignment, so it outlasts the leader. [NextMove] takes that member
// through its move: it copies the messages while the replica runs, closes the replica, copies the rest with the Raft
// state, and opens it in the new store as the same member. Deleting the replica and copying it from a peer would need
// less code, but would take a copy of the data away for as long as that lasts, and stop a group of two.
//
// [Copy.MoveOut] takes one copy through the same steps without a change of the assignment, for a caller that gives the
// servers their turns. Only a stream that names the store to be left needs that change, or it would move back.
//
// # Moves into and out of a shared store
//
// Only the store's owner can write to it. So the meta leader first sends a stream that is to enter the store to that
// server, as an ordinary change of members. The owner copies the plain stream, locks it, and commits the switch in the
// meta group. From then on Assignment.SharedStore alone says which copy counts, for whichever server owns the store.
//
//   - The commit names the revision of the assignment and the opening of the store. It therefore fails once another
//     server may have served the stream, or deleted the copy.
//   - After a restart, or a commit with an unknown outcome, the server changes the assignment before it serves the
//     stream. That defeats a commit that is still under way.
//   - A stale copy in the shared store is deleted only if it has the move's marker. A stale local one is deleted when
//     the shared one has been found, or the cluster has disowned it. A rescue of the meta group may have undone a
//     commit, and must not cost the only copy.
//
// Lock order: Feed.mu or Controller.shared, then Controller.mu, then Copy.mu. A Service is called with none of them,
// except that Controller.shared is held for a stream in a shared store.
//
// # Design
//
// A server does not ask the other holders before it founds a group, because that would block a scale-up while one is
// down. Whether a replica founds, offers its data or joins empty decides what survives a restore, which is why [Next]
// has more actions than "open" and "delete".
package controller
