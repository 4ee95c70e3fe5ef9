// Package logging writes the log of the process.
//
// A [Log] queues lines from all goroutines for one writer, which owns the destination: standard error, a rotating file,
// a local or remote syslog, or the Windows event log. Callers do not block on a disk or a peer. They wait only briefly
// for lines above debug level, so that those survive a crash. A failing destination is retried while lines wait in a
// bounded queue, and the broker keeps running.
//
// The package owns the line formats (nats-server's and JSON), levels, destinations and the suppression of repeated
// lines (configuration, logging). cmd/program opens the log and passes it to the broker and the drivers' host. On a
// reload, the log is the owner of the logging options.
//
// Changes of the destination travel through the queue, so a reload or SIGUSR1 loses nothing. A deleted file is
// recreated, and a renamed one is used until SIGUSR1; the link count tells them apart. The syslog client is our own:
// the standard one is frozen, has no timeouts or Windows support, and loses a line when a TCP peer closes. log/slog
// formats only JSON lines, as it would allocate for each text line.
//
// nats-server makes a system call per line while the connection waits. Here a failing destination loses lines, not
// service. There is no logging library, because operators parse nats-server's line format and backup names.
package logging
