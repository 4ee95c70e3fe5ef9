// Package storemove empties a store into another one while its server or cluster runs. It is `trellis store move`,
// and the option move_from.
//
// A [Service] on each server reports what the store holds, and moves that in a pass over all of it, with the means that
// each kind of data has: the engine's move for a plain stream, the controller's for a replica, and those of the
// deployments and the meta group. A [Coordinator] in the command asks all servers, and gives one at a time its pass.
// For move_from, a [Reconciler] on each server takes the place of the command.
//
// # Design
//
//   - A pass moves four streams at once, and takes up none later than 5 seconds after the command's last request.
//   - A move into or out of a shared store is recorded in the stream's assignment, because it may involve two servers.
//     The pass only requests it and waits.
//   - The move has no record of its own. Each stream's move is atomic, and what is left is read from the stores, so
//     running the command again resumes it after any interruption.
//   - A pass takes up further streams only while the command asks for its progress. Otherwise a command that was killed
//     would leave a server working beside the one that a later command chooses.
//   - One server at a time keeps the majority of every group. Taking turns through the assignments would do that too,
//     but would tie streams that name no store to the target's name, and NATS Streaming has no such assignments.
//   - The verdict lists the logs in the store, not the streams that the server knows of. What the move does not
//     recognize therefore holds the store.
//   - Nothing starts while a server is silent. It may run an older release, which would move a redirected stream back.
//   - Of the servers with move_from and its source, the first by name coordinates, and the others copy its status. That
//     needs no election, since nothing moves unless all servers answer, and it works without a meta group.
//   - A server that has the source but not the option stops the move: its store of the target's name may be meant for
//     something else, and a rollout is about to restart it. Waiting fails no health check, or that rollout would stall.
//   - An unknown source is only a warning, so that removing the old store needs no second edit.
package storemove
