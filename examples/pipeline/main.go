package main

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	_ "modernc.org/sqlite"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/host"
	jsmodule "github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/storage-drivers/sql/sqlite"
	"github.com/trellismq/trellis/wasm"
)

// configuration takes the paths of the WASM module and of the database.
const configuration = `
jetstream: enabled
transforms: [
  { name: redact, wasm: %q, on: publish, subjects: "orders.>", config: { members: [card] } }
]
storage { main { driver: sqlite, file: %q } }
`

const order = `{"item":"tea","card":"4111 1111 1111 1111"}`

func main() {
	if err := run(context.Background(), "examples/guests/redact/redact.wasm", os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "pipeline:", err)
		os.Exit(1)
	}
}

// run starts a server with a WASM transform, stores one order, and prints what the store holds.
func run(ctx context.Context, transform string, out io.Writer) error {
	dir, err := os.MkdirTemp("", "trellis-pipeline-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	database := filepath.Join(dir, "orders.db")

	srv, err := program.New(program.Options{
		Config: fmt.Sprintf(configuration, transform, database),
		// The program links only the core and these parts.
		Modules: []module.Module{streams.Module(), jsmodule.Module()},
		Drivers: &host.Drivers{
			Storage:  []storage.Driver{sqlite.Driver{}, memory.Driver{}},
			Runtimes: []host.Runtime{wasm.Runtime{}},
		},
	})
	if err != nil {
		return err
	}
	if err := srv.Start(); err != nil {
		return err
	}
	defer srv.Shutdown()

	if err := publish(ctx, srv.URL(), out); err != nil {
		return err
	}
	return query(ctx, database, out)
}

// publish stores the order in a new stream and reads it back, as any NATS client would.
func publish(ctx context.Context, url string, out io.Writer) error {
	nc, err := nats.Connect(url)
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	if err != nil {
		return err
	}
	ack, err := js.Publish(ctx, "orders.new", []byte(order))
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "published with nats.go:  orders.new %s\n", order)
	msg, err := stream.GetMsg(ctx, ack.Sequence)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "read from the stream:    %s %s\n", msg.Subject, msg.Data)
	return nil
}

// query reads the stream's message from the database of the running server.
func query(ctx context.Context, database string, out io.Writer) error {
	db, err := sql.Open("sqlite", database)
	if err != nil {
		return err
	}
	defer db.Close()
	var subject, payload string
	const statement = "SELECT subject, payload FROM messages WHERE stream = 'ORDERS'"
	row := db.QueryRowContext(ctx, statement)
	if err := row.Scan(&subject, &payload); err != nil {
		return fmt.Errorf("querying %s: %w", database, err)
	}
	fmt.Fprintf(out, "selected from SQLite:    %s %s\n", subject, payload)
	return nil
}
