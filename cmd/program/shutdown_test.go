package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/transcript"
)

// hanging is an ingest transform that returns only when its call is cancelled.
type hanging struct{}

func (hanging) Describe() transform.Description {
	return transform.Description{
		Name: "hanging", Summary: "hangs", Reads: transform.Payload, Hooks: transform.OnIngest,
		Options: option.NewTable(),
	}
}

func (h hanging) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return h, nil
}

func (hanging) Transform(ctx context.Context, _ *transform.Batch, _ *transform.Answer) error {
	<-ctx.Done()
	return ctx.Err()
}

func (hanging) Close(context.Context) error { return nil }

// serveWithBacklog returns a server whose shutdown waits for a message that it cannot store.
func serveWithBacklog(t *testing.T) *process {
	t.Helper()
	extra := module.Module{Name: "hanging"}
	extra.Drivers.Transform = []transform.Driver{hanging{}}
	extra.Drivers.Storage = []storage.Driver{file.Driver{}, memory.Driver{}}
	path := write(t, fmt.Sprintf(`listen: "127.0.0.1:-1", jetstream { store_dir: %q }
		websocket { listen: "127.0.0.1:-1", no_tls: true }
		transforms: [{name: hanging, driver: hanging, on: ingest, subjects: S, timeout: "1m"}]`, t.TempDir()))
	p := launchWith(t, append(slices.Clip(modules), extra), "-c", path)
	p.waitFor(regexp.MustCompile("Server is ready"))
	nc, err := nats.Connect(listening(p.stderr.String()), nats.NoReconnect(), nats.Timeout(transcript.Patience))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	if _, err := nc.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), transcript.Patience); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(nc.Publish("S", []byte("x")), nc.Flush()); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestAShutdownDoesNotLetWebSocketClientsBackIn(t *testing.T) {
	t.Parallel()
	p := serveWithBacklog(t)
	url := regexp.MustCompile(`ws://\S+`).FindString(p.stderr.String())
	closed := make(chan struct{})
	first, err := nats.Connect(url, nats.NoReconnect(), nats.Timeout(transcript.Patience),
		nats.ClosedHandler(func(*nats.Conn) { close(closed) }))
	if err != nil {
		t.Fatal(err)
	}
	id := first.ConnectedServerId()
	p.signals <- os.Interrupt
	<-closed
	second, err := nats.Connect(url, nats.NoReconnect())
	if err == nil {
		if second.ConnectedServerId() == id { // another test may have got the port
			t.Error("the server has accepted a client again")
		}
		second.Close()
	}
	p.stop(os.Interrupt)
}

func TestASecondSignalDropsAndLogsTheBacklog(t *testing.T) {
	t.Parallel()
	p := serveWithBacklog(t)
	began := time.Now()
	p.signals <- os.Interrupt
	code := p.stop(os.Interrupt)
	if took := time.Since(began); code != exitOK || took < lastChance || took >= wiring.StopTimeout {
		t.Errorf("it has ended with code %d after %v", code, took)
	}
	p.waitFor(regexp.MustCompile(`(?s)Dropping messages for stream .*cause stream_closed, 1 on.*Server Exiting`))
}
