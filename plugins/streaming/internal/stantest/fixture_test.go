package stantest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	stanserver "github.com/trellismq/trellis/plugins/streaming/internal/server"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/storage-drivers/sql/postgres"
	"github.com/trellismq/trellis/storage-drivers/sql/sqlite"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	patience  = server.Patience
	clusterID = stanserver.DefaultClusterID
)

var (
	database       *dbserver.Server
	sharedDatabase = sync.OnceValue(func() (err error) {
		database, err = dbserver.Postgres.Shared()
		return err
	})
	databaseSlots = make(chan struct{}, 4) // bounds the connections
	tables        atomic.Int64
)

func TestMain(m *testing.M) {
	status := server.Main(m)
	database.Stop()
	os.Exit(status)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func wantError(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || err.Error() != text {
		t.Fatalf("got error %v, want %q", err, text)
	}
}

func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func notBefore(t testing.TB, what string, since time.Time, least time.Duration) {
	t.Helper()
	if took := time.Since(since); took < least {
		t.Fatalf("%s after %v, want at least %v", what, took, least)
	}
}

// fixture is a streaming server with its store, on a broker.
type fixture struct {
	testing.TB
	broker   *broker.Broker
	driver   string
	settings string
	options  stanserver.Options
	server   *stanserver.Server
	stopped  chan error
}

// newFixture returns a server that is not started. A nil broker stands for a new one.
func newFixture(t testing.TB, driver string, b *broker.Broker) *fixture {
	if b == nil {
		b = startBroker(t)
	}
	f := &fixture{TB: t, broker: b, driver: driver, settings: "{}", stopped: make(chan error, 1)}
	f.options = stanserver.Options{
		Network: natsconn.InProcess(b, config.DefaultAccount), OpenEngine: f.openEngine, Store: "main",
		StoreType: monitoring.StoreSQL, Limits: limits.Default(), OnStop: func(err error) { f.stopped <- err },
	}
	if os.Getenv("TRELLIS_TEST_LOG") != "" {
		f.options.Log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	switch driver {
	case "memory":
		f.options.StoreType = monitoring.StoreMemory
	case "file":
		f.options.StoreType, f.settings = monitoring.StoreFile, fmt.Sprintf(`{"dir": %q}`, t.TempDir())
	case "sqlite":
		f.settings = fmt.Sprintf(`{"file": %q}`, filepath.Join(t.TempDir(), "stan.db"))
	case "postgres":
		if must(t, sharedDatabase()); database == nil {
			t.Skip("NOT TESTED: PostgreSQL is not installed")
		}
		databaseSlots <- struct{}{}
		t.Cleanup(func() { <-databaseSlots })
		f.settings = fmt.Sprintf(`{"dsn": %q, "prefix": "stan%d_%d_"}`, database.DSN, os.Getpid(), tables.Add(1))
	}
	t.Cleanup(f.stop)
	return f
}

func (f *fixture) openEngine(ctx context.Context) (*engine.Engine, func(context.Context) error, error) {
	driver := map[string]storage.Driver{
		"memory": memory.Driver{}, "file": file.Driver{}, "sqlite": sqlite.Driver{}, "postgres": postgres.Driver{},
	}[f.driver]
	settings, err := conformance.Settings(f.TB, driver.Describe().Options, f.settings)
	if err != nil {
		return nil, nil, err
	}
	s, err := store.Open(ctx, store.Options{Name: "main", Driver: driver, Settings: settings, Host: new(conformance.Host)})
	if err != nil {
		return nil, nil, err
	}
	stores := enginetest.Shelf{"main": {Store: s}}
	e, err := engine.Open(ctx, engine.Options{Stores: stores, Clock: f.options.Clock})
	if err != nil {
		return nil, nil, errors.Join(err, stores.Close())
	}
	return e, func(ctx context.Context) error { return errors.Join(e.Close(ctx), stores.Close()) }, nil
}

func (f *fixture) tryStart() (err error) {
	f.server, err = stanserver.Start(context.Background(), f.options)
	return err
}

func (f *fixture) start() *fixture {
	f.Helper()
	must(f, f.tryStart())
	return f
}

func (f *fixture) stop() {
	if f.server != nil {
		if err := f.server.Shutdown(context.Background()); err != nil {
			f.Errorf("shutdown: %v", err)
		}
		f.server = nil
	}
}

func (f *fixture) restart() {
	f.Helper()
	f.stop()
	f.start()
}

// channel returns the status of a channel, which is zero if there is none.
func (f *fixture) channel(name string) monitoring.ChannelStatus {
	for _, c := range f.server.Channels(true) {
		if c.Name == name {
			return c
		}
	}
	return monitoring.ChannelStatus{}
}

// check is the test of a checklist line.
type check struct {
	name       string
	run        func(*fixture)
	configure  func(*stanserver.Options)
	core       bool // it runs on the SQL drivers at the default size too
	persistent bool // it needs a store that survives a restart
}

// runChecks runs each check on a new server for each driver. PostgreSQL needs real time, so its checks run at once.
func runChecks(t *testing.T, checks []check) {
	local, remote := map[string]func(*testing.T){}, map[string]func(*testing.T){}
	for _, c := range checks {
		local[c.name] = func(t *testing.T) { onDrivers(t, c, "memory", "file", "external", "sqlite") }
		if c.runsOn("postgres") {
			remote[c.name] = func(t *testing.T) { onDrivers(t, c, "postgres") }
		}
	}
	t.Run("local", func(t *testing.T) { runVirtual(t, local) })
	concurrently(t, remote)
}

func (c check) runsOn(driver string) bool {
	if driver == "memory" {
		return !c.persistent
	}
	return driver == "file" || c.core || testsize.Full()
}

func onDrivers(t *testing.T, c check, drivers ...string) {
	for _, driver := range drivers {
		if !c.runsOn(driver) {
			continue
		}
		t.Run(driver, func(t *testing.T) {
			var f *fixture
			if driver == "external" { // the file driver, and NATS over TCP
				f = newFixture(t, "file", nil)
				f.options.Network = natsconn.External(f.broker.URL(), nats.Timeout(patience), vnet.NATS())
			} else {
				f = newFixture(t, driver, nil)
			}
			if c.configure != nil {
				c.configure(&f.options)
			}
			c.run(f.start())
		})
	}
}

// runVirtual runs subtests on virtual time.
func runVirtual(t *testing.T, tests map[string]func(*testing.T)) {
	onVirtualTime(t, func(t *testing.T) {
		for _, name := range slices.Sorted(maps.Keys(tests)) {
			t.Run(name, tests[name])
		}
	})
}

// onVirtualTime is vnet.Test without latency. stan.go holds mutexes while it waits for responses, so those must take
// no time.
func onVirtualTime(t *testing.T, test func(*testing.T)) {
	vnet.Test(t, func(t *testing.T) {
		vnet.Current().SetLatency(0)
		test(t)
	})
}

func startBroker(t testing.TB) *broker.Broker {
	b, err := broker.New(broker.Options{Host: "127.0.0.1", Port: -1})
	must(t, err)
	t.Cleanup(b.Shutdown)
	b.Sessions().Network().SetHost(vnet.Local().Network)
	must(t, b.Start())
	return b
}

// startDaemon runs the daemon in this process.
func startDaemon(t *testing.T, o server.Options) *server.Server { return virtual.Start(t, nil, o) }
