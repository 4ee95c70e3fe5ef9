package jetstream

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/enginetest"
	"github.com/trellismq/trellis/test/natsgo"
)

// shelf is the one store of a test, as a server would have it.
type shelf struct {
	enginetest.Shelf
	behind func(storage.Store) storage.Store // what the engine sees of it; nil: itself
}

func (s shelf) Open(ctx context.Context, name string) (engine.Session, error) {
	session, err := s.Shelf.Open(ctx, name)
	if s.behind != nil {
		session.Store = s.behind(session.Store)
	}
	return session, err
}

// startStream runs a server with a stream, and returns a client of it.
func startStream(t testing.TB, config string) client {
	t.Helper()
	_, c := startStreamOf(t, config)
	return c
}

// startStreamOf is startStream for who needs what serves it, too.
func startStreamOf(t testing.TB, config string) (*JetStream, client) {
	t.Helper()
	return startStreamBehind(t, config, nil)
}

// startStreamBehind is startStreamOf with something between the stream and its store.
func startStreamBehind(t testing.TB, config string, behind func(storage.Store) storage.Store) (*JetStream, client) {
	t.Helper()
	return startStreamOn(t, config, memory.Driver{}, "{}", behind)
}

// startStreamOn is startStreamBehind with any driver. When the test ends, its command log is replayed.
func startStreamOn(t testing.TB, config string, driver storage.Driver, settings string, behind func(storage.Store) storage.Store) (*JetStream, client) {
	t.Helper()
	return startStreamWithClock(t, clock.System(), config, driver, settings, behind)
}

// startStreamWithClock is startStreamOn with any clock.
func startStreamWithClock(
	t testing.TB, now clock.Clock, config string, driver storage.Driver, settings string,
	behind func(storage.Store) storage.Store,
) (*JetStream, client) {
	t.Helper()
	ctx := context.Background()
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	stores := shelf{enginetest.Shelf{"main": enginetest.OpenStore(t, driver, settings, log)}, behind}
	b := brokertest.Start(t, broker.Options{})
	e, err := engine.Open(ctx, engine.Options{Stores: stores, Clock: now, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	js, err := Start(Options{
		Broker: b, Engine: e, Clock: now, Log: log,
		Store: func(api.Storage) string { return "main" }, Settings: Settings{MaxMemory: -1, MaxFile: -1},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		js.Close()
		if err := errors.Join(enginetest.Close(t, e, stores), stores.Close()); err != nil {
			t.Error(err)
		}
	})
	js.Enable("$G", AccountLimits{Limits: api.Unlimited()})
	c := client{t, natsgo.Connect(t, "nats://"+b.Addr().String())}
	var r api.StreamResponse
	if c.call("STREAM.CREATE.S", config, &r); r.Error != nil {
		t.Fatal(r.Error)
	}
	return js, c
}
