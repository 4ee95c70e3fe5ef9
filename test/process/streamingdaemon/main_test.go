//go:build integration

package streamingdaemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(server.Main(m)) }

const ready = "Streaming Server is ready"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// link returns a link to the program that is named nats-streaming-server.
func link(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "nats-streaming-server")
	if err := os.Symlink(server.Binary(t), path); err != nil {
		t.Skipf("NOT TESTED: no symbolic links: %v", err)
	}
	return path
}

// start runs the program as nats-streaming-server and waits until it serves.
func start(t *testing.T, o server.Options) *server.Server {
	t.Helper()
	o.Program = link(t)
	s := server.Start(t, o)
	s.WaitFor("STREAM: " + ready)
	return s
}

// refused expects that the program, run as nats-streaming-server, fails with the text.
func refused(t *testing.T, o server.Options, text string) {
	t.Helper()
	o.Program = link(t)
	s := server.Launch(t, o)
	s.WaitFor(text)
	if code := s.Wait(); code != 1 {
		t.Errorf("exit code %d after %q", code, text)
	}
}

func args(line string, more ...string) server.Options {
	return server.Options{Args: append(strings.Fields(line), more...)}
}

func connect(t *testing.T, url, cluster, client string) stan.Conn {
	t.Helper()
	c, err := stan.Connect(cluster, client, stan.NatsURL(url), stan.ConnectWait(server.Patience))
	must(t, err)
	t.Cleanup(c.NatsConn().Close)
	return c
}

// publish sends the messages first to last, each with its number as data.
func publish(t *testing.T, c stan.Conn, channel string, first, last int) {
	t.Helper()
	for i := first; i <= last; i++ {
		must(t, c.Publish(channel, fmt.Append(nil, i)))
	}
}

// inbox is a subscription whose messages are acknowledged by the test.
type inbox struct {
	stan.Subscription
	t        *testing.T
	messages chan *stan.Msg
}

func subscribe(t *testing.T, c stan.Conn, channel, queue string, options ...stan.SubscriptionOption) *inbox {
	t.Helper()
	in := &inbox{t: t, messages: make(chan *stan.Msg, 1024)}
	options = append([]stan.SubscriptionOption{
		stan.DeliverAllAvailable(), stan.SetManualAckMode(), stan.AckWait(time.Hour),
	}, options...)
	var err error
	in.Subscription, err = c.QueueSubscribe(channel, queue, func(m *stan.Msg) { in.messages <- m }, options...)
	must(t, err)
	return in
}

// expect returns the next messages, which must have these sequences, and their sequences as data.
func (in *inbox) expect(sequences ...uint64) (all []*stan.Msg) {
	in.t.Helper()
	for _, seq := range sequences {
		select {
		case m := <-in.messages:
			if m.Sequence != seq || string(m.Data) != fmt.Sprint(seq) {
				in.t.Fatalf("got %v, want message %d", m, seq)
			}
			all = append(all, m)
		case <-time.After(server.Patience):
			in.t.Fatalf("message %d did not arrive", seq)
		}
	}
	return all
}

func ack(t *testing.T, messages ...*stan.Msg) {
	t.Helper()
	for _, m := range messages {
		must(t, m.Ack())
	}
}
