// Package servertest starts embedded servers for Go tests.
//
//	srv := servertest.Start(t, server.Options{JetStream: true})
//	nc, err := nats.Connect(srv.URL())
package servertest
