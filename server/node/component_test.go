package node

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/cmd/daemon/logging"
	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/console"
	"github.com/trellismq/trellis/plugins/deployments"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/migration"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/mqtt"
	"github.com/trellismq/trellis/plugins/streaming"
	"github.com/trellismq/trellis/plugins/streams"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/transcript"
)

var errStubborn = errors.New("stubborn")

// stubborn is a component that refuses every reload.
var stubborn = module.Component{
	Prepare: func(context.Context, *config.Options, *config.Options) (config.Change, error) {
		return nil, errStubborn
	},
}

// The components before the failing one have prepared a change and must release it.
func TestReloadIsUndoneWhicheverComponentFails(t *testing.T) {
	authority := certstest.NewAuthority(t, "authority")
	common := "allow_non_tls: true\nhttp: \"127.0.0.1:-1\"\n"
	withTLS := func(text string) string {
		return text + common + "tls { " + authority.Issue(t, certstest.Localhost()).Fields() + " }\n"
	}
	dir := t.TempDir()
	then := withTLS(after) + fmt.Sprintf("log_file: %q\n", filepath.Join(dir, "server.log"))

	s, log := running(t, options(t, withTLS(before)))
	components := s.components
	// Where they are first needed, some parts begin goroutines that stay.
	shownCertificate(t, s)
	was := describeState(t, s) + shownCertificate(t, s)
	for i := range len(components) + 1 {
		name := "nobody"
		if i < len(components) {
			name = components[i].Name
		}
		t.Run("before "+name, func(t *testing.T) {
			next := options(t, then)
			s.components = slices.Insert(slices.Clone(components), i, &component{Component: stubborn, started: true})
			goroutines, files := resources()
			logged := log.String()
			if err := s.apply(next); !errors.Is(err, errStubborn) {
				t.Fatalf("error %v", err)
			}
			settle(t, goroutines, files)
			if is := describeState(t, s) + shownCertificate(t, s); is != was {
				t.Errorf("changed:\n%s\nbefore:\n%s", is, was)
			}
			if left, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || len(left) > 0 {
				t.Errorf("left behind: %q, %v", left, err)
			}
			if news := strings.TrimPrefix(log.String(), logged); strings.Contains(news, "Reloaded") {
				t.Errorf("logged\n%s", news)
			}
		})
	}
	s.components = components
	if err := s.apply(options(t, then)); err != nil {
		t.Fatal(err)
	}
	if is := shownCertificate(t, s); strings.HasSuffix(was, is) || !admits(t, s, "bob", "b") {
		t.Error("the same options are not taken when nobody fails")
	}
}

// shownCertificate is the certificate that clients see.
func shownCertificate(t *testing.T, s *Node) string {
	t.Helper()
	conn, err := net.DialTimeout("tcp", s.broker.Addr().String(), transcript.Patience)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(transcript.Patience)); err != nil {
		t.Fatal(err)
	}
	for buffer := make([]byte, 1); buffer[0] != '\n'; { // the end of INFO
		if _, err := conn.Read(buffer); err != nil {
			t.Fatal(err)
		}
	}
	secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true}) // any certificate will do
	if err := secure.Handshake(); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(", certificate %x", sha256.Sum256(secure.ConnectionState().PeerCertificates[0].Raw))
}

// recorder is a component that notes its life cycle calls.
func recorder(name string, calls *[]string) module.Component {
	note := func(call string) { *calls = append(*calls, call+" "+name) }
	return module.Component{
		Name:   name,
		Start:  func(context.Context, *config.Options) error { note("start"); return nil },
		Listen: func(*config.Options) error { note("listen"); return nil },
		Ready:  func(*config.Options) { note("ready") },
		Prepare: func(context.Context, *config.Options, *config.Options) (config.Change, error) {
			return module.OnCommit(func() { note("commit") }), nil
		},
		Stop: func(context.Context) { note("stop") },
	}
}

func openLog(t *testing.T) *logging.Log {
	log, err := logging.Open(&config.Default().Logging, logging.Process{Stderr: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(log.Close)
	return log
}

func withComponents(t *testing.T, o *config.Options, components ...module.Component) *Node {
	n := New(t.Context(), Config{Options: o, Log: openLog(t)})
	n.components = ofCore(components...)
	return n
}

func TestComponentsFollowTheOrderOfTheList(t *testing.T) {
	var calls []string
	a, b, c := recorder("a", &calls), recorder("b", &calls), recorder("c", &calls)
	b.Enabled = func(o *config.Options) bool { return o.Logging.Debug }
	n := withComponents(t, config.Default(), a, b, c)
	reload := func(text string) func() error {
		return func() error {
			return n.ReloadFrom(t.Context(), func() (*config.Options, error) { return options(t, text), nil })
		}
	}
	for _, step := range []struct {
		do   func() error
		want string
	}{
		{n.Start, "start a, start c, listen a, listen c, ready a, ready c"},
		{reload("debug: true"), "commit a, start b, listen b, ready b, commit c"},
		{reload("debug: true"), "commit a, commit b, commit c"},
		{reload("debug: false"), "stop b, commit a, commit c"},
		{func() error { n.Shutdown(); return nil }, "stop c, stop a"},
	} {
		calls = nil
		if err := step.do(); err != nil || strings.Join(calls, ", ") != step.want {
			t.Errorf("calls %q, error %v; want %q", calls, err, step.want)
		}
	}
}

func TestFailedStartStopsOnlyTheComponentsItReached(t *testing.T) {
	var calls []string
	failing := recorder("b", &calls)
	failing.Start = func(context.Context, *config.Options) error { return errStubborn }
	n := withComponents(t, config.Default(), recorder("a", &calls), failing, recorder("c", &calls))
	err := n.Start()
	n.Shutdown()
	if want := []string{"start a", "stop b", "stop a"}; !errors.Is(err, errStubborn) || !slices.Equal(calls, want) {
		t.Errorf("calls %q, error %v; want %q", calls, err, want)
	}
}

func TestEachComponentHasItsOwnTimeToStop(t *testing.T) {
	var slowEnded, nextDeadline time.Time
	next := module.Component{Stop: func(ctx context.Context) { nextDeadline, _ = ctx.Deadline() }}
	slow := module.Component{Stop: func(context.Context) {
		time.Sleep(10 * time.Millisecond)
		slowEnded = time.Now()
	}}
	n := withComponents(t, config.Default(), next, slow)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	n.Shutdown()
	if left := nextDeadline.Sub(slowEnded); left < wiring.StopTimeout {
		t.Errorf("after a slow component, the next has %v", left)
	}
}

func TestBuiltInComponentsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	list := []module.Module{
		console.Module(), mqtt.Module(), streaming.Module(), migration.Module(), deployments.Module(),
		jetstream.Module(), streams.Module(),
	}
	const want = "logging, identity, configuration warnings, certificates, auth, descriptors, " +
		"import check, changeover check, stores, " +
		"broker, budgets, transforms, plugins, resolver, configuration, missing modules, monitor, changeover, " +
		"admin, clients, leafnodes, websocket, cluster, gateway, system, replication, stored deployments, " +
		"cluster deployments, deployment policy, deployed transforms, deployed transforms, deployment service, " +
		"cluster changeover, engine, lost stores, jetstream, shared stores, streaming, streaming standby, mqtt, " +
		"console history, console listener, console, store move, doctor"
	random := rand.New(rand.NewPCG(1, 1))
	for range 50 {
		random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		modules, err := NewModules(list...)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		n := New(t.Context(), Config{Modules: modules, Options: config.Default(), Log: openLog(t)})
		for _, c := range n.components {
			if c.Name != "cluster import check" { // it may come before or after the deployments, and uses none of them
				names = append(names, c.Name)
			}
		}
		if got := strings.Join(names, ", "); got != want {
			t.Fatalf("with the list %v:\n%s\nwant:\n%s", modules.Names(), got, want)
		}
	}
}

func TestEngineOpensForAFrontendOtherThanJetStream(t *testing.T) {
	t.Parallel()
	var got *engine.Engine
	frontend := module.Module{
		Name: "frontend", Needs: []string{"streams"}, Drivers: host.Drivers{Storage: []storage.Driver{memory.Driver{}}},
		New: func(h *module.Host) []module.Component {
			start := func(context.Context, *config.Options) error {
				got, _ = module.Find[*engine.Engine](h)
				return nil
			}
			return []module.Component{{UsesEngine: true, Start: start}}
		},
	}
	text := fmt.Sprintf("listen: \"127.0.0.1:-1\"\nstore_dir: %q\nstorage { m { driver: memory } }", t.TempDir())
	if _, err := withModules(t, text, frontend, streams.Module()); err != nil || got == nil {
		t.Errorf("error %v, engine %p", err, got)
	}
}
