// Package gateway connects a server to other clusters, with the gateway protocol of nats-server.
//
// A [Manager] keeps one outbound connection to each other cluster, and accepts any number of inbound ones. Messages
// leave on outbound connections. Interest flows the other way: an inbound connection announces what this whole cluster
// subscribes to. Clusters that are not configured are learned from inbound connections and from gossip.
//
// This package decides which connections exist and runs their handshakes. Package peer serves them, and package
// delivery has the forwarding rules and the mapping of replies.
//
// # Locks
//
// Manager.mu precedes the router's lock and those of package peer.
//
// # Discovery and replies
//
// A server tells its own cluster and the other clusters about a cluster that connects to it, at once and every 30
// seconds. It also learns the addresses of all servers of each cluster, and dials them in random order.
//
// A request can overtake the interest in its reply subject. For 2 seconds after a subscription, a matching reply
// subject therefore crosses with the prefix _GR_.<cluster>.<server>., which leads the response back. Clients never see
// it.
package gateway
