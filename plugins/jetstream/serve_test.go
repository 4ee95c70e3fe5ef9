package jetstream

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// testStores holds the one store of a test.
type testStores struct {
	enginetest.Shelf
	wrap func(storage.Store) storage.Store // wraps the store; may be nil
}

func (s testStores) Open(ctx context.Context, name string) (engine.Session, error) {
	session, err := s.Shelf.Open(ctx, name)
	if s.wrap != nil {
		session.Store = s.wrap(session.Store)
	}
	return session, err
}

// startStream runs a server with a stream, and returns a client of it.
func startStream(t testing.TB, config string) client {
	t.Helper()
	_, c := startStreamOf(t, config)
	return c
}

// startStreamOf is startStream for tests that also need the JetStream.
func startStreamOf(t testing.TB, config string) (*JetStream, client) {
	t.Helper()
	return startStreamWrapped(t, config, nil)
}

// startStreamWrapped is startStreamOf with a wrapper around the store.
func startStreamWrapped(t testing.TB, config string, wrap func(storage.Store) storage.Store) (*JetStream, client) {
	t.Helper()
	return startStreamOn(t, config, memory.Driver{}, "{}", wrap)
}

// startStreamOn is startStreamWrapped with any driver. When the test ends, its command log is replayed.
func startStreamOn(
	t testing.TB, config string, driver storage.Driver, settings string, wrap func(storage.Store) storage.Store,
) (*JetStream, client) {
	t.Helper()
	return startStreamWithClock(t, clock.System(), config, driver, settings, wrap)
}

// startStreamWithClock is startStreamOn with any clock.
func startStreamWithClock(
	t testing.TB, now clock.Clock, config string, driver storage.Driver, settings string,
	wrap func(storage.Store) storage.Store,
) (*JetStream, client) {
	t.Helper()
	ctx := context.Background()
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	stores := testStores{enginetest.Shelf{"main": enginetest.OpenStore(t, driver, settings, log)}, wrap}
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
	c := client{TB: t, Conn: natsgo.Connect(t, "nats://"+b.Addr().String())}
	c.clock, _ = now.(*clocktest.Manual)
	var r api.StreamResponse
	if c.call("STREAM.CREATE.S", config, &r); r.Error != nil {
		t.Fatal(r.Error)
	}
	return js, c
}
