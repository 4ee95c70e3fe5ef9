//go:build integration

package streamingdaemon

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/test/compat/released/archive"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

// firstStreamingFormat is the first format that has NATS Streaming fixtures.
const firstStreamingFormat = 3

var writeFormat = flag.String("write-format", "", "write the fixtures of a new release into the folder format`NAME`")

// fixturesDir has the fixtures of all releases; see test/compat/released.
var fixturesDir = filepath.Join("..", "..", "compat", "released", "testdata")

// streamingKind is one way to store NATS Streaming data.
type streamingKind struct {
	name     string
	settings string   // of the store
	options  string   // of the streaming block
	stops    []string // the ways of stopping the server that writes a fixture
}

const fileSettings = "driver: file, dir: main, journal_size: 1MB, segment_size: 16KB, reserve: 0"

var streamingKinds = []streamingKind{
	{"streaming-file", fileSettings, "", []string{"clean", "killed"}},
	{"streaming-sqlite", "driver: sqlite, file: main.db", "", []string{"clean"}},
	{"streaming-cluster", fileSettings, "cluster { node_id: a, bootstrap: true }", []string{"clean", "killed"}},
}

// The heartbeats are rare, so that the client which was connected at the stop stays registered.
const streamingConfig = `jetstream { store_dir: state }
storage { main { %s } }
streaming {
  cluster_id: fixture
  hb_interval: "1h"
  limits { channels { trimmed { max_msgs: 2 } } }
  %s
}
`

// streamingClient is a NATS Streaming connection. Every message has its sequence as its data.
type streamingClient struct {
	t *testing.T
	stan.Conn
}

func startStreaming(t *testing.T, dir string) *server.Server {
	s := server.Start(t, server.Options{Dir: dir, Args: []string{"-c", "server.conf", "-m", "-1"}})
	s.WaitFor(ready)
	return s
}

func connectStreaming(t *testing.T, s *server.Server, id string) streamingClient {
	c, err := stan.Connect("fixture", id, stan.NatsURL(s.URL("")), stan.ConnectWait(server.Patience))
	must(t, err)
	t.Cleanup(c.NatsConn().Close)
	return streamingClient{t, c}
}

func (c streamingClient) publish(channel string, first, last int) {
	for seq := first; seq <= last; seq++ {
		must(c.t, c.Publish(channel, fmt.Append(nil, seq)))
	}
}

// subscribe returns a subscription, and a function that returns its next message, which must have the sequence.
func (c streamingClient) subscribe(channel, queue, durable string, window int) (
	stan.Subscription, func(uint64) *stan.Msg,
) {
	messages := make(chan *stan.Msg, 16)
	sub, err := c.QueueSubscribe(channel, queue, func(m *stan.Msg) { messages <- m }, stan.DurableName(durable),
		stan.DeliverAllAvailable(), stan.SetManualAckMode(), stan.AckWait(time.Hour), stan.MaxInflight(window))
	must(c.t, err)
	return sub, func(seq uint64) (m *stan.Msg) {
		c.t.Helper()
		select {
		case m = <-messages:
		case <-time.After(server.Patience):
		}
		if m == nil || m.Sequence != seq || string(m.Data) != fmt.Sprint(seq) {
			c.t.Fatalf("channel %s gave %v, want message %d", channel, m, seq)
		}
		return m
	}
}

// writeStreamingFixture leaves a durable and a durable queue group that have 2, 4 and 5 of 8 messages pending, a
// channel that its limit has trimmed, and a connected client that subscribes to an empty channel.
func writeStreamingFixture(t *testing.T, kind streamingKind, format, stop string) {
	dir := t.TempDir()
	config := fmt.Appendf(nil, streamingConfig, kind.settings, kind.options)
	must(t, os.WriteFile(filepath.Join(dir, "server.conf"), config, 0o600))
	s := startStreaming(t, dir)
	c := connectStreaming(t, s, "worker")
	c.publish("orders", 1, 8)
	c.publish("trimmed", 1, 5)
	var times []int64
	removed, next := c.subscribe("orders", "", "removed", 8)
	for seq := range uint64(8) {
		times = append(times, next(seq+1).Timestamp)
	}
	must(t, removed.Unsubscribe())
	for _, queue := range []string{"", "workers"} {
		sub, next := c.subscribe("orders", queue, "d", 3)
		first, _, third := next(1), next(2), next(3)
		must(t, first.Ack())
		must(t, third.Ack())
		next(4)
		next(5)
		must(t, sub.Close())
	}
	must(t, c.Close())
	connectStreaming(t, s, "connected").subscribe("empty", "", "", 1)
	contents, err := json.Marshal(times)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, archive.ContentsFile), contents, 0o600))
	if stop == "killed" {
		s.Kill()
	} else if code := s.Stop(); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, s.Stderr())
	}
	archive.Pack(t, dir, archive.Path(format, kind.name, stop))
}

func checkStreamingFixture(t *testing.T, kind streamingKind, format, stop string) {
	dir := archive.Unpack(t, archive.Path(format, kind.name, stop))
	var times []int64
	contents, err := os.ReadFile(filepath.Join(dir, archive.ContentsFile))
	must(t, err)
	must(t, json.Unmarshal(contents, &times))
	s := startStreaming(t, dir)
	status := web.Of(s, t).Object("/streaming/serverz")
	for key, want := range map[string]string{"clients": "1", "channels": "3", "subscriptions": "3", "total_msgs": "10"} {
		if got := fmt.Sprint(status[key]); got != want {
			t.Errorf("%s: got %s, want %s", key, got, want)
		}
	}
	c := connectStreaming(t, s, "worker")
	for _, queue := range []string{"", "workers"} {
		_, next := c.subscribe("orders", queue, "d", 8)
		for _, seq := range []uint64{2, 4, 5, 6, 7, 8} {
			if m := next(seq); m.Redelivered != (seq <= 5) || m.Timestamp != times[seq-1] {
				t.Errorf("queue %q got %v", queue, m)
			}
		}
	}
	c.publish("trimmed", 6, 6)
	must(t, c.Close())
	s.Stop()
	_, next := connectStreaming(t, startStreaming(t, dir), "worker").subscribe("trimmed", "", "", 8)
	next(5)
	next(6)
}

func TestStreamingDataOfEveryFormatOpensWhole(t *testing.T) {
	t.Parallel()
	for _, release := range archive.Releases(t, fixturesDir, firstStreamingFormat) {
		for _, kind := range streamingKinds {
			for _, stop := range kind.stops {
				t.Run(release.Name+"/"+kind.name+"/"+stop, func(t *testing.T) {
					t.Parallel()
					checkStreamingFixture(t, kind, release.Dir, stop)
				})
			}
		}
	}
}

// TestWriteFixtures is the NATS Streaming part of the test of that name in test/compat/released.
func TestWriteFixtures(t *testing.T) {
	t.Parallel()
	format := t.TempDir()
	if *writeFormat != "" {
		format = filepath.Join(fixturesDir, "format"+*writeFormat)
	} else if !testsize.Full() {
		t.Skip("runs at full size and with -write-format")
	}
	must(t, os.MkdirAll(format, 0o755))
	for _, kind := range streamingKinds {
		for _, stop := range kind.stops {
			writeStreamingFixture(t, kind, format, stop)
			checkStreamingFixture(t, kind, format, stop)
		}
	}
}
