//go:build integration

package plugins

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/transforms"
	"github.com/trellismq/trellis/wasm"
)

// What a message of 128 B costs from bytes in to bytes out, hundreds per read: without a transform, also on the subject that the next one
// makes; with one that is asked once per subject; and with one that is shown each message.
func BenchmarkModule(b *testing.B) {
	const subject, longer = "bench.changed", "BENCH.bench.changed"
	for _, c := range []struct{ name, published, module, settings string }{
		{"none", subject, "", ""},
		{"none, longer subject", longer, "", ""},
		{"by subject", subject, "../../../examples/guests/tenant/c/tenant.wasm", "tenant: bench"},
		{"by message", subject, "../../../wasm/testdata/stamp.wasm", "version: 1"},
	} {
		b.Run(c.name, func(b *testing.B) {
			br := embedded(b)
			if c.module != "" {
				transform(b, br, fmt.Sprintf("subjects: %q, emit: [%q, %q], wasm: %q, config: { %s }", subject, subject, longer, c.module, c.settings))
			}
			attach(b, br, "SUB bench.> 1\r\nSUB BENCH.> 2\r\n")
			publisher := attach(b, br, "")
			const each = 256
			read := bytes.Repeat(fmt.Appendf(nil, "PUB %s 128\r\n%0128d\r\n", c.published, 0), each)
			for b.Loop() {
				if n, status := publisher.Ingest(read); n != len(read) || status != broker.More {
					b.Fatalf("%d of %d bytes taken, status %v", n, len(read), status)
				}
				publisher.EndBatch()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/each, "ns/message")
		})
	}
}

// embedded is a broker of the test's own process.
func embedded(b *testing.B) *broker.Broker {
	b.Helper()
	br, err := broker.New(broker.Options{DontListen: true})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(br.Shutdown)
	return br
}

// transform puts a transform on publish in force, the rest of which is written inside.
func transform(b *testing.B, br *broker.Broker, inside string) {
	b.Helper()
	registry, err := host.NewRegistry(host.Drivers{Runtimes: []host.Runtime{wasm.Runtime{}}})
	if err != nil {
		b.Fatal(err)
	}
	path := filepath.Join(b.TempDir(), "bench.conf")
	if err := os.WriteFile(path, fmt.Appendf(nil, "transforms: [ { name: bench, on: publish, %s } ]", inside), 0o600); err != nil {
		b.Fatal(err)
	}
	options, _, err := config.Load(path, os.LookupEnv)
	if err != nil {
		b.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	row := transforms.NewTransforms(host.NewPlugins(registry, nil, ""), func() *broker.Broker { return br }, time.Now, log)
	change, err := row.Prepare(b.Context(), nil, options)
	if err != nil {
		b.Fatal(err)
	}
	change.Commit()
	b.Cleanup(func() { row.Close(context.Background()) }) //nolint:errcheck // nothing waits for it
}

// attach connects a client that says something.
func attach(b *testing.B, br *broker.Broker, lines string) *broker.Client {
	b.Helper()
	c, err := br.Attach(broker.Conn{Transport: sink{}})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { c.Finish(nil) })
	said := []byte("CONNECT {\"verbose\":false,\"pedantic\":false,\"headers\":true}\r\n" + lines)
	for {
		n, status := c.Ingest(said)
		if status == broker.Parked { // until it is let in
			status = c.Await()
		}
		if said = said[n:]; status != broker.More {
			b.Fatalf("status %v, %q is left", status, said)
		}
		if len(said) == 0 {
			c.EndBatch()
			return c
		}
	}
}

// sink is a transport that takes everything and keeps nothing.
type sink struct{}

func (sink) TryWrite(bufs [][]byte) (n int, err error) {
	for _, b := range bufs {
		n += len(b)
	}
	return n, nil
}
func (s sink) Write(bufs [][]byte) (int, error) { return s.TryWrite(bufs) }
func (sink) Interrupt()                         {}
