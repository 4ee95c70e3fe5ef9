// Package relay puts a network between a client and a server, in real time. [Relay] adds a delay in front of a Unix
// socket. [Faulty] refuses connections, drops packets or forgets connections. [Balance] spreads the gRPC calls of one
// connection over several servers.
package relay
