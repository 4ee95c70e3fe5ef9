// Package leafshare divides the delivery of a message from a hub among the servers of a leaf cluster.
//
// Each server of a leaf cluster has its own connection to the hub. It gets a copy of every message that its
// subscribers want, and the hub chooses among the servers for each queue group. The hub cannot do that for what the
// cluster's mappings, publish transforms and service imports make of a message, because it does not know them.
//
// So the servers also announce those subjects in a queue group of their own, the entry group. Any hub, also a
// nats-server, then names that group on exactly one connection. That server is the message's entry server: it runs
// the service imports, and serves the queue groups of a new subject in the whole cluster. Plain subscribers still
// get the copy of their own server, so the entry server's frames are marked as being for queue groups only.
//
// Package delivery finds the [Facts] of a message that may have been renamed, and carries out the [Route] that [Decide]
// returns, so this package has no state.
package leafshare
