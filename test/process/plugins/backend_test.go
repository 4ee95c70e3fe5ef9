//go:build integration

package plugins

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// servers returns the documented settings of the database servers that are installed, and the names of their stores.
func servers(t *testing.T, d *howto.Dir) (settings string, names []string) {
	documented := d.File("databases")
	for _, s := range []struct {
		name string
		kind dbserver.Kind
	}{{"postgres", dbserver.Postgres}, {"mysql", dbserver.MariaDB}} {
		server, err := testdb.Shared(s.kind)
		switch {
		case err != nil:
			t.Fatal(err)
		case server == nil:
			t.Logf("NOT TESTED: %s in %s: not installed", s.kind.Name, t.Name())
		default:
			t.Cleanup(server.Stop)
			line := regexp.MustCompile(`(?m)^(` + s.name + ` .* dsn: )".*"(.*)$`).FindStringSubmatch(documented)
			if line == nil {
				t.Fatalf("no store %s in\n%s", s.name, documented)
			}
			settings += fmt.Sprintf("%s%q%s\n", line[1], server.DSN, line[2])
			names = append(names, s.name)
		}
	}
	return settings, names
}

// stride is the way from a message that is looked at to the next: short among the few that came while the stream moved.
func stride(seq uint64) uint64 {
	if seq < messages-round {
		return round - 1
	}
	return 37
}

// holdings are what clients see of all that was stored.
func holdings(ctx context.Context, t *testing.T, js jetstream.JetStream) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var all strings.Builder
	stream, err := js.Stream(ctx, "S")
	must(err)
	state := stream.CachedInfo().State
	fmt.Fprintln(&all, state.Msgs, state.Bytes, state.FirstSeq, state.LastSeq, state.FirstTime, state.LastTime)
	for seq := state.FirstSeq; seq <= state.LastSeq; seq += stride(seq) {
		m, err := stream.GetMsg(ctx, seq)
		must(err)
		fmt.Fprintln(&all, m.Sequence, m.Time, m.Subject, m.Header, string(m.Data))
	}
	c, err := stream.Consumer(ctx, "half")
	must(err)
	i := c.CachedInfo()
	fmt.Fprintln(&all, i.Delivered.Consumer, i.Delivered.Stream, i.AckFloor.Consumer, i.AckFloor.Stream, i.NumAckPending, i.NumPending)
	bucket, err := js.KeyValue(ctx, "B")
	must(err)
	entry, err := bucket.Get(ctx, "key")
	must(err)
	fmt.Fprintln(&all, entry.Revision(), entry.Created(), string(entry.Value()))
	objects, err := js.ObjectStore(ctx, "O")
	must(err)
	object, err := objects.GetBytes(ctx, "thing") // its digest is compared there
	must(err)
	fmt.Fprintln(&all, len(object))
	return all.String()
}

// round is how many messages are on their way at a time.
var round = messages / 50

// fill makes all that holdings looks at.
func fill(ctx context.Context, t *testing.T, js jetstream.JetStream) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	must(err)
	for i := range messages {
		_, err := js.PublishAsync("s", []byte(fmt.Sprint(i)), jetstream.WithMsgID(fmt.Sprint(i)))
		must(err)
		if (i+1)%round == 0 {
			<-js.PublishAsyncComplete()
		}
	}
	c, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "half", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Hour, MaxAckPending: -1})
	must(err)
	for range messages / 2 / round {
		batch, err := c.Fetch(int(round))
		must(err)
		left := round
		for m := range batch.Messages() {
			if left--; left > 0 {
				must(m.Ack())
			} else {
				must(m.DoubleAck(ctx))
			}
		}
	}
	info, err := c.Info(ctx)
	must(err)
	if info.AckFloor.Stream != messages/2 || info.NumPending != messages/2 {
		t.Fatalf("the consumer is not half way: %+v", info)
	}
	bucket, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "B"})
	must(err)
	_, err = bucket.PutString(ctx, "key", "value")
	must(err)
	objects, err := js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "O"})
	must(err)
	_, err = objects.PutBytes(ctx, "thing", make([]byte, 300_000))
	must(err)
}

// The store of streams is exchanged by a word of the configuration, by a command, and live.
func TestBackendSwapped(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	t.Run("spec 10 scenario 24 storage backend swapped by configuration", func(t *testing.T) {
		ctx := t.Context() // without a deadline, each request has the client's default timeout
		guest, err := filepath.Abs("../../../examples/guests/shelf/shelf.wasm")
		if err != nil {
			t.Fatal(err)
		}
		d := howto.Follow(t, 24).Dir(t)
		d.Relocate("/usr/local/bin/trellis", server.Binary(t))
		d.Relocate("shelf.wasm", guest)
		settings, databases := servers(t, d)
		fileStore := "main"
		start := func(store string) (*server.Server, jetstream.JetStream) {
			t.Helper()
			s := d.Start("-c server.conf",
				d.Replace("default: main", "default: "+store+"\n"+settings), d.Replace("main {", fileStore+" {"))
			js, err := jetstream.New(natsgo.Connect(t, s.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
			if err != nil {
				t.Fatal(err)
			}
			return s, js
		}
		s, js := start("main")
		fill(ctx, t, js)
		stored := holdings(ctx, t, js)
		check := func(when string) {
			t.Helper()
			if now := holdings(ctx, t, js); now != stored {
				t.Fatalf("%s there is\n%s, want\n%s", when, now, stored)
			}
		}
		s.Stop()
		s, js = start("lite")
		check("with another default")
		at := "main"
		for _, to := range append([]string{"lite"}, append(databases, "own", "main")...) {
			s.Stop()
			args := d.Args("store migrate")
			if at != "main" { // the page shows the first migration
				args[slices.Index(args, "--from")+1], args[slices.Index(args, "--to")+1] = at, to
			}
			out, ok := command(t, d.Path, args...)
			if !ok {
				t.Fatalf("from %s to %s: %s", at, to, out)
			}
			d.Check("store migrate", out)
			s, js = start(to)
			check("after the migration to " + to)
			at = to
		}
		next := int(messages)
		for _, to := range []string{"lite", "own", "main"} {
			next = moveLive(ctx, t, s, js, "S", to, next)
		}
		// The guest keeps nothing, so only a stream with memory storage may move there.
		volatile := jetstream.StreamConfig{Name: "M", Subjects: []string{"m"}, Storage: jetstream.MemoryStorage}
		if _, err := js.CreateStream(ctx, volatile); err != nil {
			t.Fatal(err)
		}
		for _, to := range []string{"lite", "guest", "own", "memory"} {
			next = moveLive(ctx, t, s, js, "M", to, next)
		}
		stored = holdings(ctx, t, js)
		s.Kill()
		s, js = start("main")
		check("after the server was killed")
		s.Stop()
		fileStore = "other"
		s, js = start("other")
		if _, err := js.Stream(ctx, "S"); err == nil || !strings.Contains(err.Error(), `store "main" is not configured`) {
			t.Errorf("the stream of a store that is not there: %v", err)
		}
		if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"}); err == nil {
			t.Error("a stream was made in place of one that is offline")
		}
		s.Stop()
		fileStore = "main"
		s, js = start("main")
		check("with the store back")
		s.Stop()
	})
}

// moveLive changes the store of the stream by its metadata while messages come and go. None may get lost, nor come twice. It returns the number of
// the next message.
func moveLive(
	ctx context.Context, t *testing.T, s *server.Server, js jetstream.JetStream, name, to string, next int,
) int {
	t.Helper()
	stream, err := js.Stream(ctx, name)
	if err != nil {
		t.Fatal(err)
	}
	c, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverNewPolicy, AckPolicy: jetstream.AckExplicitPolicy})
	if err != nil {
		t.Fatal(err)
	}
	config := stream.CachedInfo().Config
	config.Metadata = map[string]string{"trellis.store": to}
	if _, err := js.UpdateStream(ctx, config); err != nil {
		t.Fatal(err)
	}
	moved := make(chan bool)
	go func() {
		defer close(moved)
		s.WaitFor("Stream was moved to another store account=$G stream=" + name + " store=" + to)
	}()
	for behind := 0; behind < 20; next++ {
		select {
		case <-moved:
			behind++
		default:
		}
		if _, err := js.Publish(ctx, strings.ToLower(name), []byte(fmt.Sprint(next))); err != nil {
			t.Fatalf("on the way to %s: %v", to, err)
		}
		m, err := c.Next(jetstream.FetchMaxWait(natsgo.Patience))
		if err != nil {
			t.Fatalf("on the way to %s: %v", to, err)
		}
		if string(m.Data()) != fmt.Sprint(next) {
			t.Fatalf("on the way to %s comes %s, want %d", to, m.Data(), next)
		}
		if err := m.Ack(); err != nil {
			t.Fatal(err)
		}
	}
	return next
}
