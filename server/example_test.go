package server_test

import (
	"context"
	"fmt"
	"log"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/server"
)

// A server with JetStream on a free port. Its streams are in a temporary directory.
func Example() {
	srv, err := server.New(server.Options{JetStream: true})
	if err != nil {
		log.Fatal(err)
	}
	if err := srv.Start(); err != nil {
		log.Fatal(err)
	}
	defer srv.Shutdown()

	nc, err := nats.Connect(srv.URL())
	if err != nil {
		log.Fatal(err)
	}
	defer nc.Close()
	ctx := context.Background()
	js, _ := jetstream.New(nc)
	_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	if err != nil {
		log.Fatal(err)
	}
	ack, err := js.Publish(ctx, "orders.new", []byte("one teapot"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ack.Stream, ack.Sequence)
	// Output: ORDERS 1
}

// A server without a port, for clients in the same process.
func ExampleServer_InProcessConn() {
	srv, err := server.New(server.Options{DontListen: true, ServerName: "inside"})
	if err != nil {
		log.Fatal(err)
	}
	if err := srv.Start(); err != nil {
		log.Fatal(err)
	}
	defer srv.Shutdown()

	nc, err := nats.Connect("", nats.InProcessServer(srv))
	if err != nil {
		log.Fatal(err)
	}
	defer nc.Close()
	fmt.Println(nc.ConnectedServerName())
	// Output: inside
}

// A reload replaces a token. One that cannot be applied changes nothing.
func ExampleServer_ReloadConfig() {
	srv, err := server.New(server.Options{Config: "authorization { token: old }"})
	if err != nil {
		log.Fatal(err)
	}
	if err := srv.Start(); err != nil {
		log.Fatal(err)
	}
	defer srv.Shutdown()

	fmt.Println(srv.ReloadConfig("authorization { token: new }"))
	_, err = nats.Connect(srv.URL(), nats.Token("old"))
	fmt.Println(err)
	fmt.Println(srv.ReloadConfig("authorisation { token: newer }"))
	// Output:
	// <nil>
	// nats: Authorization Violation
	// config:1:0: unknown field "authorisation"; did you mean "authorization"?
}
