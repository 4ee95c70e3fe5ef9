// Package routing connects the servers of a cluster in a full mesh, with the route protocol of nats-server.
//
// A [Router] accepts routes, dials the configured ones, and learns of other servers by gossip. Two servers share a pool
// of connections, among which accounts are spread by a hash, and one more connection for each dedicated account.
// Package peer carries the interest and the messages; this package decides which connections exist and which accounts
// each of them carries.
//
// One dialer goroutine per URL opens the missing connections to its server, one after another, and then sleeps until
// one is lost. If both sides fill the same slot at once, the connection of the server with the lower ID stays.
//
// A reload replaces a route by opening the new one before it drains the old one; see replace.go.
//
// Router.mu guards the whole mesh. It is not held for messages or interest, nor while observers run.
//
// On routes to a nats-server with JetStream, and on gateways to any nats-server, no interest in $JS.API.> and $JS.ACK.>
// is exchanged, so each side serves its own streams.
package routing
