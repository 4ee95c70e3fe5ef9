// Package natsclient is the codec of the NATS client protocol.
//
// It parses operations with core/protocol and executes them on a [session.Conn]. It owns what is specific to NATS:
// INFO, the options of CONNECT, PING and PONG, verbose and pedantic mode, status replies, and the protocol trace log.
package natsclient
