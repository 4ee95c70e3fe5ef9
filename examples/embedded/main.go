package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/server"
)

// configuration keeps streams in memory. Name the driver file, sqlite, postgres or mysql to keep them on restart.
const configuration = `
jetstream {}
storage { main { driver: memory } }
mappings { "legacy.orders.*": "orders.{{wildcard(1)}}" }
`

func main() {
	if err := run(context.Background(), os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "embedded:", err)
		os.Exit(1)
	}
}

// run stores a message in a server inside this process, and prints it.
func run(ctx context.Context, out io.Writer) error {
	srv, err := server.New(server.Options{
		Config:     configuration,
		DontListen: true,
		Logger:     slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
	})
	if err != nil {
		return err
	}
	if err := srv.Start(); err != nil {
		return err
	}
	defer srv.Shutdown()

	nc, err := nats.Connect("", nats.InProcessServer(srv))
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}})
	if err != nil {
		return err
	}
	ack, err := js.Publish(ctx, "legacy.orders.new", []byte("from the same process"))
	if err != nil {
		return err
	}
	msg, err := stream.GetMsg(ctx, ack.Sequence)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "%s: %s\n", msg.Subject, msg.Data)
	return err
}
