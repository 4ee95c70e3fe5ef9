// Package peer implements what all connections to other servers share: routes, gateways and leaf nodes.
//
// A [Conn] parses one connection, compresses it, pings it, delivers its messages, and exchanges interest over it. It
// leaves the handshake to a [Role], such as that of package routing. A [Host] holds what the connections of one server
// share. Its [Activation] loads the accounts that only other servers have named.
//
// # Locks
//
// The order is: the dispatcher's lock or a role's lock, Host.mu, a connection's interest lock, and then the locks of
// package delivery from the interest list down. [Conn.Close] takes none of them, so it may be called anywhere.
package peer
