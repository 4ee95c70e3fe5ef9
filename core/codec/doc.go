// Package codec adds a client protocol to a broker. A [Codec] only translates: it turns bytes into operations, and
// results and messages into bytes. [Listen] does the rest. examples/module-line is a complete protocol, and
// docs/plugins/modules.md explains it.
//
// A codec has no access to its connection, so it cannot get around what applies to every client: logins, permissions,
// limits, budgets, back-pressure, transforms, the wait for deployed transforms, lame duck mode, and the checks after a
// reload. A codec that panics loses its connection, and the server logs the stack.
//
// Every such connection has the type MODULE in allowed_connection_types and in the kinds of a transform. The set of
// types stays closed that way, and no codec can pass for another kind of client. /connz shows the type "module", and
// the protocol's name as lang.
package codec
