// Package broker is the message broker without plugins: core NATS publish and subscribe, accounts and permissions,
// a client listener with TLS, and transforms. For a server with JetStream, drivers and monitoring, use package server.
//
//	b, err := broker.New(broker.Options{})
//	err = b.Start()
//	conn, err := b.InProcessConn()
//
// A [Service] takes part in accounts from inside the process, a [Watch] reports connection events, and the Inspect
// methods serve monitoring. An [Authenticator] decides who may connect. The package reads no configuration file.
//
// It assembles these packages of core, which depend on each other in this order:
//
//	natsclient -> session -> delivery -> netio -> outbox
package broker
