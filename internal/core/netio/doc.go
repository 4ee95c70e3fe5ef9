// Package netio moves bytes between sockets and protocol handlers.
//
// A [Network] listens and dials. Each [Conn] may read a PROXY header and negotiate TLS, and is then served by a
// [Handler], which parses the bytes in place. The package knows no protocol above TLS; a [Layer] adds
// one, such as WebSocket.
//
// One goroutine at a time serves a connection. On Linux, connections with light traffic share the goroutine of a
// poller, which serves them in a [PollBatch]; a connection gets its own goroutine while it is busy, or when its
// handler calls [Link.Detach] before blocking. On other systems, and with the build tag "ordinary", every connection
// has its own goroutine.
//
// A TCP connection that the server ends has a lingering close: the peer gets FIN at once, and its further input is
// discarded for up to one second, so that a reset does not overtake the last error.
package netio
