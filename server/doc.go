// Package server runs a Trellis server inside a Go program.
//
//	srv, err := server.New(server.Options{JetStream: true})
//	err = srv.Start()
//	defer srv.Shutdown()
//
// Clients connect to [Server.URL], or without a socket through nats.InProcessServer(srv). Tests can use package
// servertest instead. Any number of servers can run in one process.
//
// An embedded server reads the same configuration as the trellis program, but leaves the process alone: it handles no
// signals and writes to no standard stream. Options that concern the process, such as pid_file, log_file and
// prof_port, are ignored with a warning. See docs/guides/daemon/embedding.md.
package server
