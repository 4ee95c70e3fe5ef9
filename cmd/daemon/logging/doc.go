// Package logging writes the log of the process.
//
// A [Log] takes lines from every goroutine of the broker and hands them to one
// writer, which owns the destination: standard error, a file that rotates and can
// be opened again, a syslog near or far, the event log on Windows. Callers do not
// wait for a disk or a peer, except that lines an operator looks for (all but
// debugging and trace lines) are given a moment to arrive, so that they are there
// when the process dies. A destination that fails is tried again until it takes
// what it was given; meanwhile lines wait in a bounded queue, and the broker goes
// on.
//
// The package owns the form of lines (nats-server's, or JSON), levels, the
// destinations and the limit on repeated lines (configuration, logging).
// cmd/daemon opens the log and gives it to the broker, to the drivers' host and to
// the reload, whose owner of the logging options it is.
//
// Changes of the destination travel through the queue, so a reload or SIGUSR1 loses nothing. A deleted file is
// recreated, and a renamed one is used until SIGUSR1; the link count tells them apart. The syslog client is our own:
// the standard one is frozen, has no timeouts or Windows support, and loses a line when a TCP peer closes. log/slog
// formats only JSON lines, as it would allocate for each text line.
//
// nats-server makes a system call per line while the connection waits. Here a failing destination loses lines, not
// service. There is no logging library, because operators parse nats-server's line format and backup names.
package logging
