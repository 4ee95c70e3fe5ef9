// Package session implements client connections without knowing their protocol.
//
// A [Conn] authenticates, subscribes and publishes under the limits, permissions and transforms of its account, and
// reports failures as [Error] values. A [Codec] translates between it and one wire protocol. The [Manager] accepts
// connections for each [Protocol], keeps the registry, and applies reloads to open connections.
//
// To add a client protocol, write a codec and pass it to [Manager.Listen]. Package natsclient is the codec of NATS;
// core/codec is the public way, for modules.
//
// # Goroutines and locks
//
// The goroutine that serves a connection owns it, and calls its codec. [Conn.Offload] lends that role to another
// goroutine. Methods that any goroutine may call say so. Conn.mu is taken before the locks of package delivery.
//
// # Reloads
//
// A connection's permissions are one immutable value that a reload swaps, so publishing needs no lock. A concurrent
// subscription is checked again when it is inserted.
package session
