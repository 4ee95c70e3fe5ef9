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
package gateway
