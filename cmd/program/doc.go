// Package program runs a server as a process, with the flags, files, log lines, signals and exit codes of nats-server.
//
// [Main] is a complete main function that takes the modules to compile in. The package imports none itself, so a
// program links only the core and what it lists. `trellis build` writes such a program. [New] embeds the same server
// in another program.
//
// The package owns the command line and its help, signals, the service manager, the pid file, the ports file, the
// profiler and the tuning of the garbage collector. Package cmd/daemon/logging writes its log.
//
// # Signals and service managers
//
//   - Stop signals do not queue. Other signals run one at a time, duplicates merge, and SIGINT interrupts a stuck
//     reload.
//   - A reload writes its log lines first, so they appear in the old file when log_file changes.
//   - --signal refuses pids below 1, because kill treats them as groups.
//   - Lame duck mode always waits its grace period if there were clients, since load balancers are timed to it. It
//     ignores SIGTERM, which keeps nats-server's usual systemd unit working.
//   - TRELLIS_CONFIG names the default configuration file, so that the container image needs no shell.
//   - Windows service controls become signals, so reload and lame duck mode have one implementation. A console
//     process gets the same signals through package internal/base/namedsignal.
//
// The daemon's flags come from the option table and not from a library, because they must behave as nats-server's do.
package program
