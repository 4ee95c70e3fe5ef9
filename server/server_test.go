package server_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/server"
	"github.com/trellismq/trellis/server/servertest"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/transcript"
)

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, s *server.Server, options ...nats.Option) *nats.Conn {
	t.Helper()
	nc := must(nats.Connect(s.URL(), append(options, nats.NoReconnect(), nats.Timeout(transcript.Patience))...))(t)
	t.Cleanup(nc.Close)
	return nc
}

func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), transcript.Patience)
	t.Cleanup(cancel)
	return ctx
}

// publish appends a message to the stream S, which it creates if necessary.
func publish(t *testing.T, nc *nats.Conn) *jetstream.RawStreamMsg {
	t.Helper()
	js := must(jetstream.New(nc))(t)
	stream := must(js.CreateStream(patient(t), jetstream.StreamConfig{Name: "S"}))(t)
	ack := must(js.Publish(patient(t), "S", []byte("x")))(t)
	return must(stream.GetMsg(patient(t), ack.Sequence))(t)
}

func TestServersInOneProcessShareNothing(t *testing.T) {
	t.Parallel()
	a := servertest.Start(t, server.Options{JetStream: true})
	b := servertest.Start(t, server.Options{JetStream: true})
	publish(t, connect(t, a))
	a.Shutdown()
	if seq := publish(t, connect(t, b)).Sequence; seq != 1 {
		t.Errorf("the second server's first message has sequence %d", seq)
	}
	if !strings.HasPrefix(b.URL(), "nats://127.0.0.1:") || a.URL() == b.URL() {
		t.Errorf("URLs %q and %q", a.URL(), b.URL())
	}
}

func TestStreamsSurviveInAConfiguredDirectory(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]server.Options{
		"field":  {JetStream: true, StoreDir: t.TempDir()},
		"config": {Config: fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir())},
		"sqlite": {JetStream: true, Config: fmt.Sprintf("storage { db { driver: sqlite, file: %q } }",
			filepath.Join(t.TempDir(), "streams.db"))},
	} {
		for want := uint64(1); want <= 2; want++ {
			s := servertest.Start(t, o)
			if seq := publish(t, connect(t, s)).Sequence; seq != want {
				t.Errorf("%s: sequence %d, want %d", name, seq, want)
			}
			s.Shutdown()
		}
	}
}

// resources counts the goroutines and, where the system lists them, the open files.
func resources() (goroutines, files int) {
	open, _ := os.ReadDir("/proc/self/fd")
	return runtime.NumGoroutine(), len(open)
}

func TestShutdownReleasesEverything(t *testing.T) {
	taken := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer taken.Close()
	socket, temp := filepath.Join(shortdir.New(t), "a"), t.TempDir()
	t.Setenv("TMPDIR", temp)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	text := fmt.Sprintf("http: \"127.0.0.1:-1\"\nadmin_socket: %q\nauthorization { token: t }\n", socket)
	for name, run := range map[string]func(){
		"after serving": func() {
			s := servertest.Start(t, server.Options{Config: text, JetStream: true})
			nc := connect(t, s, nats.Token("t"))
			publish(t, nc)
			inside := must(nats.Connect("", nats.InProcessServer(s), nats.Token("t"), nats.NoReconnect()))(t)
			client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
			check(t, must(client.Get(s.MonitorURL()+"/healthz"))(t).Body.Close())
			s.Shutdown()
			nc.Close()
			inside.Close()
		},
		"after a reload enabled JetStream": func() {
			s := servertest.Start(t, server.Options{})
			check(t, s.ReloadConfig("jetstream {}"))
			nc := connect(t, s)
			publish(t, nc)
			nc.Close()
			s.Shutdown()
		},
		"with a WASM transform and SQLite": func() {
			s := servertest.Start(t, server.Options{JetStream: true, Config: fmt.Sprintf(`
				transforms: [{
					name: redact, wasm: "../examples/guests/redact/redact.wasm", on: publish, subjects: orders
					config: { members: [card] }
				}]
				storage { db { driver: sqlite, file: %q } }`, filepath.Join(t.TempDir(), "streams.db"))})
			nc := connect(t, s)
			check(t, nc.Publish("orders", []byte(`{"card":"1"}`)))
			publish(t, nc)
			nc.Close()
			s.Shutdown()
		},
		"in operator mode": func() {
			r := realm.New(t)
			resolver := fmt.Sprintf("{ type: full, dir: %q }", t.TempDir())
			s := servertest.Start(t, server.Options{Config: r.Config(resolver, r.System)})
			connect(t, s, r.System.User().Option()).Close()
			s.Shutdown()
		},
		"after a failed start": func() {
			port := taken.Addr().(*net.TCPAddr).Port
			s := must(server.New(server.Options{Config: text, JetStream: true, Port: port}))(t)
			if err := s.Start(); err == nil || !strings.Contains(err.Error(), "Error listening on port") {
				t.Errorf("Start on a port in use: %v", err)
			}
		},
		"without a start": func() { must(server.New(server.Options{Config: text, JetStream: true}))(t) },
	} {
		goroutines, files := resources()
		run()
		left := must(os.ReadDir(temp))(t)
		if _, err := os.Stat(socket); len(left) > 0 || !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: temporary files %v, admin socket: %v", name, left, err)
		}
		// A goroutine that has reported its end may not have exited yet.
		for deadline := time.Now().Add(transcript.Patience); ; time.Sleep(time.Millisecond) {
			g, f := resources()
			if g <= goroutines && f <= files {
				break
			}
			if time.Now().After(deadline) {
				stacks := make([]byte, 1<<20)
				t.Fatalf("%s: %d goroutines and %d files, before %d and %d\n%s",
					name, g, f, goroutines, files, stacks[:runtime.Stack(stacks, true)])
			}
		}
	}
}

func TestCallsAtTheWrongTimeFail(t *testing.T) {
	t.Parallel()
	s := must(server.New(server.Options{}))(t)
	expect := func(want error) {
		t.Helper()
		_, err := s.InProcessConn()
		if reload := s.Reload(); !errors.Is(err, want) || !errors.Is(reload, want) {
			t.Errorf("InProcessConn: %v, Reload: %v; want %v", err, reload, want)
		}
	}
	expect(server.ErrNotStarted)
	if s.URL() != "" || s.MonitorURL() != "" {
		t.Errorf("URLs before the start: %q, %q", s.URL(), s.MonitorURL())
	}
	check(t, s.Start())
	if err := s.Start(); !errors.Is(err, server.ErrStarted) {
		t.Errorf("second Start: %v", err)
	}
	connect(t, s)
	s.Shutdown()
	<-s.Done()
	expect(server.ErrShutdown)
	if err := s.Start(); !errors.Is(err, server.ErrShutdown) {
		t.Errorf("Start after Shutdown: %v", err)
	}
}

func TestShutdownMayInterruptStartAndReload(t *testing.T) {
	t.Parallel()
	for range 20 {
		s := must(server.New(server.Options{Config: "storage { m { driver: memory } }", JetStream: true}))(t)
		var calls sync.WaitGroup
		for _, call := range []func() error{s.Start, s.Reload, s.Reload} {
			calls.Go(func() {
				err := call()
				if err != nil && !errors.Is(err, server.ErrShutdown) && !errors.Is(err, server.ErrNotStarted) &&
					!errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			})
		}
		runtime.Gosched()
		calls.Go(s.Shutdown)
		calls.Go(s.LameDuckShutdown)
		calls.Wait()
	}
}

func TestInvalidOptionsNameTheCause(t *testing.T) {
	t.Parallel()
	for want, o := range map[string]server.Options{
		"cannot be combined":                    {Config: "port: 1", ConfigFile: "a.conf"},
		"missing.conf":                          {ConfigFile: filepath.Join(t.TempDir(), "missing.conf")},
		"Parse error on line 1":                 {Config: "a=1# c"},
		`config:2:1: unknown field "prot"`:      {Config: "debug: true\nprot: 1"},
		"server name cannot contain spaces":     {ServerName: "a b"},
		"mqtt requires JetStream":               {Config: "mqtt { port: -1, host: 127.0.0.1 }"},
		`unknown authenticator driver "token"`:  {Config: "authorization { token: t }", Drivers: new(server.Drivers)},
		"cannot be higher than max_pending (1)": {Configure: func(c *config.Options) { c.Limits.MaxPending = 1 }},
	} {
		if _, err := server.New(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestReloadReadsTheFileAndKeepsTheFields(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "server.toml")
	write := func(text string) { check(t, os.WriteFile(file, []byte("\ufeff"+text+"\r\n"), 0o600)) }
	write("server_name = 'file'\r\nmax_payload = 1000")
	s := servertest.Start(t, server.Options{ConfigFile: file, ServerName: "field", JetStream: true})
	write("max_payload = 2000")
	check(t, s.Reload())
	write("max_payload = 3000\r\nport = 1")
	if err := s.Reload(); err == nil {
		t.Error("a reload changed the port")
	}
	nc := connect(t, s)
	if nc.ConnectedServerName() != "field" || nc.MaxPayload() != 2000 {
		t.Errorf("name %q, max_payload %d", nc.ConnectedServerName(), nc.MaxPayload())
	}
	publish(t, nc)
}

func TestLaterReloadsUseTheLastAcceptedText(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, server.Options{Config: "max_payload: 1000"})
	check(t, s.ReloadConfig("max_payload: 2000"))
	if err := s.ReloadConfig("max_payload: 3000, server_name: other"); err == nil {
		t.Error("a reload changed the name")
	}
	check(t, s.Reload())
	if got := connect(t, s).MaxPayload(); got != 2000 {
		t.Errorf("max_payload %d", got)
	}
}

func TestLoggerGetsWarningsAndTheTraceOnlyWhenConfigured(t *testing.T) {
	t.Parallel()
	out, pid := transcript.New(), filepath.Join(t.TempDir(), "pid")
	s := servertest.Start(t, server.Options{
		Config: fmt.Sprintf("pidfile: %q", pid),
		Logger: slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	out.WaitFor(t, `level=WARN msg="config:1:0: option \"pid_file\" is ignored by an embedded server"`)
	out.WaitFor(t, `level=INFO msg="Server is ready"`)
	if _, err := os.Stat(pid); err == nil {
		t.Error("the pid file was written")
	}
	send := func(subject string) {
		nc := connect(t, s)
		check(t, nc.Publish(subject, nil))
		check(t, nc.FlushTimeout(transcript.Patience))
	}
	send("untraced")
	check(t, s.ReloadConfig("trace: true"))
	send("traced")
	if log := out.WaitFor(t, "PUB traced"); strings.Contains(log, "untraced") {
		t.Errorf("traced without the option:\n%s", log)
	}
}

// ticking is an auth driver that reports the host's time at each tick.
type ticking struct {
	auth.NoAccounts
	host  host.Host
	ticks chan time.Time
}

func (*ticking) Describe() auth.Description {
	return auth.Description{Name: "ticking", Options: option.NewTable(), Tick: time.Hour}
}

func (d *ticking) Open(_ context.Context, _ *option.Settings, h host.Host) (auth.Authenticator, error) {
	d.host = h
	return d, nil
}

func (*ticking) Authenticate(context.Context, *auth.Attempt) (auth.Verdict, error) {
	return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{Name: "anyone"}}, nil
}

func (d *ticking) Tick(context.Context) error {
	d.ticks <- d.host.Now()
	return nil
}

func (*ticking) Close(context.Context) error { return nil }

func TestStreamsAndDriversUseTheInjectedClock(t *testing.T) {
	t.Parallel()
	clock, driver, drivers := clocktest.New(), &ticking{ticks: make(chan time.Time, 1)}, server.BuiltinDrivers()
	drivers.Auth = append(drivers.Auth, driver)
	s := servertest.Start(t, server.Options{
		Config: "auth: [{driver: ticking}]", JetStream: true, Drivers: &drivers, Clock: clock,
	})
	clock.Advance(time.Hour)
	select {
	case at := <-driver.ticks:
		if !at.Equal(clock.Now()) {
			t.Errorf("the driver's time is %v, want %v", at, clock.Now())
		}
	case <-patient(t).Done():
		t.Fatal("the driver got no tick")
	}
	if at := publish(t, connect(t, s)).Time; !at.Equal(clock.Now()) {
		t.Errorf("the message has time %v, want %v", at, clock.Now())
	}
}

func TestAckWaitEndsOnTheInjectedClock(t *testing.T) {
	t.Parallel()
	clock := clocktest.NewAt(time.Now())
	nc := connect(t, servertest.Start(t, server.Options{JetStream: true, Clock: clock}))
	publish(t, nc)
	config := jetstream.ConsumerConfig{Durable: "C", AckWait: time.Minute}
	consumer := must(must(jetstream.New(nc))(t).CreateConsumer(patient(t), "S", config))(t)
	must(consumer.Next(jetstream.FetchMaxWait(transcript.Patience)))(t)
	clock.Elapse(time.Minute - time.Second)
	if early, ok := <-must(consumer.FetchNoWait(1))(t).Messages(); ok {
		t.Fatalf("redelivered before the ack wait ended: %s", early.Reply())
	}
	clock.Elapse(2 * time.Second)
	again := must(consumer.Next(jetstream.FetchMaxWait(transcript.Patience)))(t)
	if n := must(again.Metadata())(t).NumDelivered; n != 2 {
		t.Errorf("delivery %d, want 2", n)
	}
}

func TestLameDuckShutdownWarnsClientsFirst(t *testing.T) {
	t.Parallel()
	clock := clocktest.New()
	s := servertest.Start(t, server.Options{Clock: clock})
	warned := make(chan struct{})
	nc := connect(t, s, nats.LameDuckModeHandler(func(*nats.Conn) { close(warned) }))
	go s.LameDuckShutdown()
	select {
	case <-warned:
	case <-patient(t).Done():
		t.Fatal("no lame duck notice")
	}
	check(t, nc.FlushTimeout(transcript.Patience))
	for deadline := patient(t).Done(); ; clock.Advance(time.Second) {
		select {
		case <-s.Done():
			return
		case <-deadline:
			t.Fatal("the server did not shut down")
		case <-time.After(time.Millisecond):
		}
	}
}
