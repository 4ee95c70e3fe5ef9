// Package peerproto reads and writes the NATS protocols between servers: routes, gateways and leaf nodes.
//
// [Parser] yields one [Op] at a time, in place and without allocating. The Append functions are the writers. [Info]
// and [Connect] are the JSON documents of the handshake. The package knows only the grammar; its callers decide what
// an operation or an error means for a connection.
package peerproto
