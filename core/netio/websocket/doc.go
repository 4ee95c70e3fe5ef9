// Package websocket carries a byte stream over WebSocket (RFC 6455), with optional compression (RFC 7692).
//
// A [Server] answers upgrade requests and passes each [Conn] to the [Endpoint] of its path; [Connect] is the client
// side. A Conn is a [netio.Layer], so the protocol above it runs as on TCP: on the shared poller, with one write per
// batch, and without a buffer or goroutine while it is idle. Frame and message boundaries mean nothing to that
// protocol.
//
// Frame headers and masking come from github.com/gobwas/ws.
//
// gobwas/ws leaves reading to the caller; coder/websocket and gorilla/websocket own the connection, with a blocking
// read and buffers for each. The rules for headers are ours, because clients see nats-server's error texts. A frame's
// length reserves no memory: plain payload is passed on as it arrives, and a compressed frame is checked against the
// limit at its header.
package websocket
