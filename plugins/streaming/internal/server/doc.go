// Package server is a NATS Streaming (STAN) server on the stream engine.
//
// It is a NATS client: all requests arrive on ordinary subjects, through a [natsconn.Network]. Each channel is one
// stream of the engine. Clients, subscriptions and their positions are records of one more stream, the registry.
//
// # Structure
//
// A [Server] owns the mode: standalone, fault-tolerant or clustered. While it is active or leads, it runs a service,
// which is built from the store and dropped when that role ends. The service validates requests in arrival order on
// one goroutine. Each channel delivers on a goroutine of its own.
//
// # Locks
//
// The lock order is Server.mu, service.mu, the lock of a channel, the registry's lock.
//
// # Design
//
// Subscriptions are not consumers of the engine. They are saved whole to the registry, so the consumer format needs no
// queue members.
package server
