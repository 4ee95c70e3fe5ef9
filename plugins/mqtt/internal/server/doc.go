// Package server is the codec of MQTT 3.1.1 and MQTT 5.
//
// It decodes packets with package packet and executes them on a [session.Conn], so that authentication, permissions,
// limits, mappings and transforms apply as they do to NATS clients. QoS 0 messages take the core's path in both
// directions: each topic filter is a core subscription, and the codec encodes its deliveries. Everything that is kept
// in streams belongs to package state.
//
// # Goroutines and locks
//
// A connection has no goroutine of its own. CONNECT, SUBSCRIBE and UNSUBSCRIBE wait for JetStream, and are offloaded.
// Publishers encode deliveries on their own goroutines. The filter table, the alias table and the response bridge each
// have a lock under which nothing else is called. The lock of held deliveries is held while they are queued for
// writing.
package server
