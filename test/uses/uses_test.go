package uses

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

func TestMain(m *testing.M) { os.Exit(server.Main(m)) }

const (
	app  = "app:secret"
	base = `
		jetstream { store_dir: state }
		system_account: SYS
		accounts {
			SYS { users: [{ user: admin, password: secret }] }
			APP { users: [{ user: app, password: secret }], jetstream: enabled }
		}
	`
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func trellis(t *testing.T, args ...string) {
	t.Helper()
	if out, err := server.Command(t, server.Binary(t), args...).CombinedOutput(); err != nil {
		t.Fatalf("trellis %q: %v\n%s", args, err, out)
	}
}

func jetStream(t *testing.T, s *server.Server) nats.JetStreamContext {
	t.Helper()
	js, err := natsgo.Connect(t, s.URL(app), nats.NoReconnect()).JetStream(nats.MaxWait(server.Patience))
	must(t, err)
	return js
}

func TestBucketMovesFromFilesIntoSQLite(t *testing.T) {
	t.Parallel()
	const files, lite = "files { driver: file, dir: files }", "lite { driver: sqlite, file: lite.db }"
	dir := shortdir.New(t)
	s := server.Start(t, server.Options{Dir: dir, Config: base + "storage { default: files, " + files + " }"})
	bucket, err := jetStream(t, s).CreateKeyValue(&nats.KeyValueConfig{Bucket: "prices"})
	must(t, err)
	_, err = bucket.PutString("tea", "5")
	must(t, err)

	s.Reload(base + "storage { default: lite, " + files + ", " + lite + " }")
	trellis(t, "store", "move", "--server", s.URL("admin:secret"), "--from", "files", "--to", "lite")
	s.Stop()
	must(t, os.RemoveAll(s.Path("files")))

	s = server.Start(t, server.Options{Dir: dir, Config: base + "storage { default: lite, " + lite + " }"})
	bucket, err = jetStream(t, s).KeyValue("prices")
	must(t, err)
	entry, err := bucket.Get("tea")
	must(t, err)
	if string(entry.Value()) != "5" {
		t.Errorf("SQLite has %q, want 5", entry.Value())
	}
}

func TestAuthPluginDecidesWhoLogsIn(t *testing.T) {
	t.Parallel()
	plugin, badges := server.Build(t, "./examples/auth-badge/plugin"), t.TempDir()+"/badges"
	must(t, os.WriteFile(badges, []byte("carol 1234\n"), 0o600))
	s := server.Start(t, server.Options{
		Config: fmt.Sprintf("accounts { BADGE {} }\nauth: [{ process: %q, config: { file: %q } }]", plugin, badges),
	})
	natsgo.Flush(t, natsgo.Connect(t, s.URL("carol:1234"), nats.NoReconnect()))
	_, err := nats.Connect(s.URL("carol:4321"), nats.Timeout(server.Patience))
	if !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("a wrong badge: got %v, want %v", err, nats.ErrAuthorization)
	}
}

func TestDeployedWASMTransformChangesTheSubject(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: base + "deployments { accounts: [APP] }"})
	trellis(t, "plugin", "deploy", "--server", s.URL(app), "--on", "publish", "--subjects", "events.>",
		"--emit", "*.events.>", "--config", `{"tenant":"acme"}`, "tenant", "../../examples/guests/tenant/c/tenant.wasm")
	nc := natsgo.Connect(t, s.URL(app), nats.NoReconnect())
	events := natsgo.Subscribe(t, nc, "*.events.>")
	natsgo.Publish(t, nc, "events.login", "ann")
	natsgo.Expect(t, events, "ACME.events.login", "ann")
}

func TestDaemonReloadsWithoutDroppingClientsAndStopsCleanly(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: base})
	news := natsgo.Subscribe(t, natsgo.Connect(t, s.URL(app), nats.NoReconnect()), "news")
	s.Reload(strings.Replace(base, "{ user: app,", "{ user: ann, password: new }, { user: app,", 1))
	natsgo.Publish(t, natsgo.Connect(t, s.URL("ann:new"), nats.NoReconnect()), "news", "hello")
	natsgo.Expect(t, news, "news", "hello")
	code := s.Stop()
	if code != 0 {
		t.Errorf("exit code %d; the log:\n%s", code, s.Stderr())
	}
}
