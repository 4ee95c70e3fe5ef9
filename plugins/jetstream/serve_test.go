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
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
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
	s := startTestServer(t, now, driver, settings, wrap)
	return s.js, s.createStream(config)
}

// testServer is a JetStream with its broker and its store, which outlive a restart.
type testServer struct {
	t      testing.TB
	clock  clock.Clock
	log    *slog.Logger
	stores testStores
	broker *broker.Broker
	js     *JetStream
}

func startTestServer(
	t testing.TB, now clock.Clock, driver storage.Driver, settings string, wrap func(storage.Store) storage.Store,
) *testServer {
	t.Helper()
	return startTestServerWith(t, broker.Options{}, now, driver, settings, wrap)
}

// startTestServerWith is startTestServer with options for its broker.
func startTestServerWith(
	t testing.TB, o broker.Options, now clock.Clock, driver storage.Driver, settings string,
	wrap func(storage.Store) storage.Store,
) *testServer {
	t.Helper()
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	s := &testServer{
		t: t, clock: now, log: log,
		stores: testStores{enginetest.Shelf{"main": enginetest.OpenStore(t, driver, settings, log)}, wrap},
		broker: brokertest.Start(t, o),
	}
	s.start()
	t.Cleanup(func() {
		if err := errors.Join(s.stop(), s.stores.Close()); err != nil {
			t.Error(err)
		}
	})
	return s
}

func (s *testServer) start() {
	s.t.Helper()
	e, err := engine.Open(context.Background(), engine.Options{Stores: s.stores, Clock: s.clock, Log: s.log})
	if err != nil {
		s.t.Fatal(err)
	}
	s.js, err = Start(Options{
		Broker: s.broker, Engine: e, Clock: s.clock, Log: s.log,
		Store: func(api.Storage) string { return "main" }, MaxMemory: -1, MaxFile: -1,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.js.Enable("$G", AccountLimits{Limits: api.Unlimited()})
}

func (s *testServer) stop() error {
	if manual, ok := s.clock.(*clocktest.Manual); ok { // a shutdown polls the inboxes by this clock
		stopped := make(chan struct{})
		defer close(stopped)
		runClockUntil(stopped, manual)
	}
	s.js.Close()
	return enginetest.Close(s.t, s.js.Engine, s.stores)
}

// restart loads all streams from the store again. Clients stay connected.
func (s *testServer) restart() {
	s.t.Helper()
	if err := s.stop(); err != nil {
		s.t.Fatal(err)
	}
	s.start()
}

// createStream creates the stream S, and returns a client of it.
func (s *testServer) createStream(config string) client {
	s.t.Helper()
	c := client{TB: s.t, Conn: natsgo.Connect(s.t, "nats://"+s.broker.Addr().String())}
	c.clock, _ = s.clock.(*clocktest.Manual)
	var r api.StreamResponse
	if c.call("STREAM.CREATE.S", config, &r); r.Error != nil {
		s.t.Fatal(r.Error)
	}
	return c
}
