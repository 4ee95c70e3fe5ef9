// Package rollout stores deployed transforms, and changes them on all servers or on none.
//
// A [Record] holds the history of one transform. In a cluster the meta group decides which record is current; a single
// server's store does. Every server also keeps the records that it runs, and their modules, in its own store. So it can
// start alone, and a backup of that store contains them.
//
// The server that gets a request coordinates the change:
//
//  1. Reserve. It reserves the name on every online server, in the order of their names, so that exactly one of two
//     concurrent changes proceeds.
//  2. Prepare. Each server fetches the module, checks it against its own policy, opens it and stores it.
//  3. Shadow, if requested.
//  4. Commit. The record is written, unless it has changed since it was read.
//  5. Confirm. The coordinator waits until each server has installed the version that it prepared.
//
// # Design
//
//   - Only the commit decides. Reservations and prepared versions are an optimization and a veto: a server that has
//     lost them, or never had them, follows the committed record all the same. A reservation ends when its coordinator
//     no longer confirms it, so a crash leaves nothing to repair.
//   - Modules do not pass through the meta group, whose log and copies are small. Servers fetch them from each other in
//     chunks, and verify the digest.
//   - A record that this cluster's meta group did not write comes from a backup, or from the time as a single server.
//     It is adopted by an ordinary change, unless the group has a record of that name. A removal therefore keeps its
//     record.
//   - Anyone who may publish can make a version fail. So an automatic rollback needs evidence that the previous
//     version does better, any server may veto it, and it never removes a transform.
//   - An observer in the meta group is a leaf node. It replicates the records, and ignores them.
//
// Lock order: Manager.applying, localStore.mu, Manager.mu.
package rollout
