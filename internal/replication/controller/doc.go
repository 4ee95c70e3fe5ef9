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
//  2. It founds a group only if the assignment began to ask for that group after the confirmation. Otherwise the group
//     may have run already, so the copy joins without a vote. If no server has a group, the automatic rescue starts one
//     from the best copy.
//  3. It deletes data only when a committed change says so. Data without an assignment is a [Stray]: it is deleted if
//     the cluster has disowned it, adopted if the cluster has never had it, and otherwise kept offline.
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
