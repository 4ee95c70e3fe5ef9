// Package pause lets one server pause the publishers on another.
//
// A connection between servers carries the messages of many clients, so it must not wait for the inbox of one stream,
// or for the backlog of one tenant. The server with the full queue sends a [Request] instead. Its [Asker] repeats that
// until there is room, and then asks to resume.
//
// The other server adds the request to the [Table] of the account. After each batch, a client looks up the [Path] of
// its messages there, and waits. A request expires by itself, so a server that dies pauses no client for long.
package pause
