// Package rollout stores deployed transforms, and changes them on all servers or on none.
//
// A [Record] holds the history of one transform. In a cluster the meta group decides which record is current; a single
// server's store does. Every server also keeps the records that it runs, and their modules, in its own store. So it can
// start alone, and a backup of that store contains them. A shared store has another copy, which outlasts the servers.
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
//     chunks, and verify the digest. A server also fetches the modules of the earlier versions that it has missed.
//   - A record that this cluster's meta group did not write comes from a backup, or from the time as a single server.
//     It is adopted by an ordinary change, unless the group has a record of that name. A removal therefore keeps its
//     record. Backups may differ in age, so a record also replaces an adopted one whose history it continues.
//   - An identical deployment takes all steps, and commits the same history. So the policy still applies, new
//     signatures are kept, and a server that could not load the version tries again. The running instance and its
//     probation stay.
//   - Anyone who may publish can make a version fail. So an automatic rollback needs evidence that the previous
//     version does better, any server may veto it, and it never removes a transform.
//   - A program that cannot run deployments has no Manager, which would store them and take a record that is being
//     replayed for a current one. It only looks for deployed transforms, and vetoes new ones.
//   - An observer in the meta group is a leaf node. It replicates the records, and ignores them.
//   - A stricter mask fails on crafted messages just as a broken one does. Only earlier messages and probes tell them
//     apart. A version that works on real traffic stays, with an alert.
//   - A server with its data serves core clients alone, or one survivor of an outage would be useless. Its streams wait
//     for the deployments, because what is stored cannot be masked later.
//   - A new server without a deployments block waits only if a server at its routes reports a deployed transform.
//     Otherwise the first server of every JetStream cluster would serve no client until the others have started.
//   - A new server with that block also waits for the deployments in its shared stores, but not for a database that is
//     down. Otherwise a new cluster could serve nothing during that outage.
//
// Lock order: Manager.applying, localStore.mu, Manager.advertising, Manager.mu.
//
// # Automatic rollback
//
// A version reaches the thresholds of failure on a server with 10 failures that make up rollback_percent of its recent
// messages; that count starts again every 1,000 messages. If it has had no success there, 3 failures suffice, 5 seconds
// after the first. The server then runs the previous version on samples of the messages, without effects, and pauses
// after each comparison for four times as long as that took.
//
// Each deployed transform keeps up to 16 samples, as they were before it ran: its first accepted messages, and then one
// every 10 seconds. A rollback needs all of this:
//
//   - There is a previous version that differs, and the server has not restarted since it ran. A transform is never
//     removed.
//   - The new version is broken by one of the tests below, and on no server handles a message from before its
//     deployment.
//   - The thresholds are reached by messages that the previous version transforms. Those that it fails on, rejects or
//     drops do not count. Nor do those that it passes unchanged, unless the new version fails whatever the message is.
//   - The previous version selects at least the same hooks, subjects, accounts and kinds, has the same order and
//     rejects_to, and brings back no on_error: pass. With the same module or driver, its config lacks no entry.
//   - On no server does it fail on a sample that the new version has handled, pass one that the new version has
//     withheld, or keep a word that the new version has removed. All such messages are compared, so a version stays
//     once it has changed or withheld more than 64 on one server, or one that does not fit into the memory for samples.
//
// The tests run on a copy without effects. The new version is broken if:
//
//   - It fails whatever the message is. A script fails before it has looked at any part or JSON member. A WASM module
//     fails with the same fuel on three probes of different sizes.
//   - It fails on ordinary traffic: on the probes, and on the samples from before its deployment. Those are not used if
//     it has the grant ask, or reads parts that the previous version does not.
//   - It is no mask or validator: it declares that it writes nothing, and passes the probes.
package rollout
