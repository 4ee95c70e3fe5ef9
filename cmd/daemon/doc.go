// Package daemon runs a server as a process, with the flags, files, log lines, signals and exit codes of nats-server.
//
// [Main] is a complete main function that takes the drivers to compile in. cmd/trellis passes the built-in ones. A
// program with its own list links only the storage drivers and plugin runtimes on that list.
//
// The package owns the command line and its help, signals, the service manager, the pid file, the ports file, the
// profiler and the pacing of the garbage collector. Package logging writes its log. To run a server inside another
// program, use package server.
package daemon
