//go:build integration

package plugins

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// A stream whose store has lost everything goes on empty, whoever finds that out. What has failed on the way has not happened.
func TestStoreInMemoryIsKilled(t *testing.T) {
	t.Parallel()
	s, js, stream := streamInProcess(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C"})
	must(t, err)
	config := stream.CachedInfo().Config
	config.MaxMsgs = 1
	other := jetstream.ConsumerConfig{Durable: "D"}
	for round, findOut := range []func() (any, error){
		func() (any, error) { return js.Publish(ctx, "s", nil) },
		func() (any, error) { return js.UpdateStream(ctx, config) },
		func() (any, error) { return stream.CreateConsumer(ctx, other) },
	} {
		killStore(t, s)
		if _, err := findOut(); err == nil {
			t.Fatalf("round %d: no error", round)
		}
		first := 2*round + 1
		must(t, publish(ctx, js, first))
		m, err := consumer.Next()
		if err != nil || string(m.Data()) != fmt.Sprint(first) {
			t.Fatalf("round %d: the consumer gets %v, %v", round, m, err)
		}
		must(t, m.DoubleAck(ctx))
		must(t, publish(ctx, js, first+1)) // which leaves nothing to be written later
		if info, err := stream.Info(ctx); err != nil || info.State.Msgs != 2 || info.State.FirstSeq != uint64(first) {
			t.Fatalf("round %d: %+v, %v", round, info, err)
		}
	}
	_, err = stream.CreateConsumer(ctx, other)
	must(t, err)
}

// So does one that is only read, and its account has the room back.
func TestStoreInMemoryIsKilledAndRead(t *testing.T) {
	t.Parallel()
	s, js, stream := streamInProcess(t)
	must(t, publish(t.Context(), js, 1))
	killStore(t, s)
	_, _ = stream.GetMsg(t.Context(), 1) // it is lost
	s.WaitFor("Stream has resumed")
	if info, err := js.AccountInfo(t.Context()); err != nil || info.Store != 0 {
		t.Errorf("%+v, %v", info, err)
	}
	must(t, js.DeleteStream(t.Context(), "S"))
}

// streamInProcess is a stream in the memory of a plugin.
func streamInProcess(t *testing.T) (*server.Server, jetstream.JetStream, jetstream.Stream) {
	t.Helper()
	s := server.Start(t, server.Options{Config: fmt.Sprintf(`
		jetstream { store_dir: "state" }
		storage { main: { process: %q, args: [plugin, serve, storage/memory] } }`, server.Binary(t))})
	js, err := jetstream.New(natsgo.Connect(t, s.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
	must(t, err)
	config := jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Metadata: map[string]string{"trellis.store": "main"}}
	stream, err := js.CreateStream(t.Context(), config)
	must(t, err)
	return s, js, stream
}

func killStore(t *testing.T, s *server.Server) {
	t.Helper()
	child := children(t, s)[0]
	must(t, syscall.Kill(child, syscall.SIGKILL))
	awaitEnd(t, child)
}
