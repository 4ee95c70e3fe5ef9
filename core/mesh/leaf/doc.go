// Package leaf implements leaf node connections, with the protocol of nats-server.
//
// A connection binds one account of this server to one account of another. A [Manager] accepts connections and dials
// the configured remotes. The side that dials is the spoke unless it asks to be the hub. This package runs the
// handshakes, logs the other side in, and decides what may cross; package peer carries the interest and the messages,
// and package delivery has the forwarding rules.
//
// If a reload or a new JWT changes a connection's permissions, they apply at once; see permissions.go.
//
// A user with publish permissions cannot reroute a job to the hub if its subject has a stream, a plain subscriber or a
// service import there. Those receivers do not see a rerouted message, so the user could otherwise hide a job from
// them.
//
// Manager.mu guards the set of connections. It is not held for messages or interest.
//
// # Entry servers
//
// Each server of a leaf cluster gets its own copy of a message from the hub. For a subject that the cluster maps or
// imports, the hub also chooses one entry server, through the queue group _sys_leaf_<hash>:
//
//   - A service import, or a request to $JS.<domain>.API, runs once, on the entry server.
//   - For a queue group behind a mapping, the entry server chooses one member in the whole cluster. It reaches those
//     to which it has no route through the hub, which reports the cluster's groups back for that.
//   - For a mapping with weights or random, it draws one outcome, and delivers it to the whole cluster.
//   - A plain subscriber behind any other mapping is served by its own server.
package leaf
