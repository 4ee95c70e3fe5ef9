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
// # Heavy work
//
// A handler announces each call of a transform with [Link.Work], and a read of more than 4 KiB announces itself. The
// work is heavy if it has over 32 items or 16 KiB, if the connection's current or last batch has taken 2 ms, or if its
// poll batch has taken 10 ms. Heavy work leaves the poller before it begins. While connections wait for slots, only
// single items are light. A light call yields after 2 ms, which a script or module can do only after a portion of
// messages. That has the fuel of about 2 ms, judging by the batch's earlier messages, or up to four messages. So a poll
// batch lasts at most 10 ms, one such portion, and the small reads that need no transform.
//
// Clients and leaf nodes then need one of as many slots as there are processors, and pass it on after 2 ms or before
// they block. Light work, routes and gateways never wait for a slot.
//
// # Turns
//
// After its read or its poll batch, a goroutine runs the tasks that the input has caused; see [Link.Turn]. It passes
// the socket or the poller to a new goroutine if they block.
//
// # Closing
//
// A TCP connection that the server ends has a lingering close: the peer gets FIN at once, and its further input is
// discarded for up to one second, so that a reset does not overtake the last error.
//
// # Design
//
//   - On Linux, sockets use raw non-blocking system calls. Ordinary calls wake Go's monitor thread, which doubles the
//     CPU per request. Raw calls bypass the runtime's descriptor lock, so closing waits for a write in progress. The
//     race detector cannot see them, so tests also run with the fast path "raw-sockets" off.
//   - Read buffers have 128 KiB and are pooled, so an idle connection holds none. With 4 KiB, small messages cost 1.6
//     times as much. They grow to 1 MiB while reads are full of large messages, or of a flood that works ahead of a
//     transform: a batch must be complete before the next read, so its start and its end overlap with nothing.
//   - The kernel's receive buffer stops growing once it covers the round trip, if a client sends large messages. An
//     upload would otherwise have up to 32 MB waiting there, which counts against its timeout.
//   - After a short read the reader waits instead of reading again, so trickling input arrives in larger pieces. If a
//     peer's last bytes and its close arrive together, no further event follows; one ppoll detects that case.
//   - A read after a full read is announced to the scheduler. Without the monitor thread, two flooding goroutines
//     starve other connections for seconds.
//   - The poller's leader hands over before it waits and after a full batch, so there is no loop count to tune.
//   - Busy connections leave the runtime's poller, by a duplicated descriptor. Otherwise each message wakes an idle
//     thread that finds nothing to do.
//   - The PROXY header parser is our own. pires/go-proxyproto blocks on a buffered stream, and accepts headers that
//     nats-server refuses.
//   - Quiet connections share one epoll loop. With a goroutine each, every request causes a wake-up, and writes to one
//     subscriber rarely combine.
//   - TLS, WebSocket and MQTT are layers on the same connections. Authentication, permissions, transforms and output
//     limits then need no second implementation.
//
// These were no faster, or slower: spinning, blocking epoll waits, two pollers, yielding before every flush, fixed
// socket buffer sizes, GC tuning and profile-guided builds.
//
// # TLS
//
// crypto/tls runs over a connection that never blocks, so output queues and their limits know nothing of TLS.
//
//   - A tls.Conn is unusable after a failed write, so it writes into a buffer. Plain text stays in the output queue
//     until its ciphertext has left, which keeps slow-consumer accounting identical to plain TCP. A lagging subscriber
//     holds up to 112 KiB twice.
//   - An empty socket returns a temporary error, which tls.Conn survives, so no goroutine blocks in a read. It gets
//     whole records only, because its read-ahead buffer grows and never shrinks.
//   - A staged batch is encrypted as a whole, because a record costs 0.2 µs however small it is.
//   - Handshakes run on their own goroutines, because they grow the stack. None starts before the first byte arrives,
//     and at most one per CPU computes its signature at a time.
package netio
