// Package leaf implements leaf node connections, with the protocol of nats-server.
//
// A connection binds one account of this server to one account of another. A [Manager] accepts connections and dials
// the configured remotes. The side that dials is the spoke unless it asks to be the hub. This package runs the
// handshakes, logs the other side in, and decides what may cross; package peer carries the interest and the messages,
// and package delivery has the forwarding rules.
//
// A connection's permissions are fixed by its handshake. If a reload or a new JWT changes them, it is closed, and the
// dialling side connects again.
//
// Manager.mu guards the set of connections. It is not held for messages or interest.
package leaf
