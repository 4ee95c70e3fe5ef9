//go:build integration

package streamingdaemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/server/standard"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/web"
)

func file(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.conf")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestFiles(t *testing.T) {
	t.Parallel()
	t.Run("spec 08 #101 one file configures both halves and flags override it", func(t *testing.T) {
		const nested = "\ufeffserver_name: n\r\nid: ignored\r\nSTREAMING { id: a, limits { mm: 5, mb: 1KB } }\r\n"
		const flat = "server_name: n\nid: a\nstore_limits { max_msgs: 5 }\ntls { client_ca: ca.pem }\nnonsense: 1"
		for _, flags := range [][]string{
			{"-c", file(t, nested)}, {"-sc", file(t, nested)}, {"--stan_config", file(t, flat)},
			{"-c", file(t, "server_name: n\nstreaming { id: b }"), "-sc", file(t, "id: a, limits { mm: 5 }")},
		} {
			site := web.Of(start(t, args("-m -1 -mb 2KB", flags...)), t)
			store := site.Object("/streaming/storez")
			limits := store["limits"].(map[string]any)
			if site.Object("/varz")["server_name"] != "n" || store["cluster_id"] != "a" ||
				web.Number(t, limits, "max_msgs") != 5 || web.Number(t, limits, "max_bytes") != 2048 {
				t.Errorf("%v: %v", flags, store)
			}
		}
	})
	t.Run("spec 08 #102 a top-level cluster map enables clustering", func(t *testing.T) {
		refused(t, server.Options{Config: "cluster { listen: 127.0.0.1:-1 }"},
			"stan: clustering mode not supported with MEMORY store type")
	})
	t.Run("spec 08 #103 aliases in any case and type errors", func(t *testing.T) {
		s := start(t, server.Options{Config: `Streaming { CID: a, StoreType: File, DataStore: data, HBI: "1m" }`})
		publish(t, connect(t, s.URL(""), "a", "c"), "foo", 1, 1)
		for config, text := range map[string]string{
			"id: 1":                  `parameter "id" value is expected to be string, got integer`,
			"hb_interval: 10":        `parameter "hb_interval" value is expected to be string, got integer`,
			`hbt: "x"`:               `time: invalid duration "x"`,
			"streaming: 1":           "expected streaming section to be a map/struct, got 1",
			"limits { channels: 1 }": "expected per channel limits to be a map/struct, got 1",
			"store: foo":             "unknown store type: foo",
		} {
			refused(t, server.Options{Config: config}, text)
		}
	})
}

func TestFlags(t *testing.T) {
	t.Parallel()
	t.Run("spec 08 #104 unknown flags print the usage and -v both versions", func(t *testing.T) {
		for flags, want := range map[string]string{
			"-x":      "--file_slice_max_bytes",
			"-mm abc": "Usage: nats-streaming-server",
			"-v":      "nats-streaming-server version 0.25.6, nats-server: v2.",
		} {
			s := server.Launch(t, server.Options{Program: link(t), Args: strings.Fields(flags)})
			if code := s.Wait(); code != 0 || !strings.Contains(s.Stdout(), want) {
				t.Errorf("%s: exit code %d, output %q", flags, code, s.Stdout())
			}
		}
	})
	t.Run("spec 08 #83 an archive script is refused", func(t *testing.T) {
		refused(t, args("-st file -dir d -file_slice_archive_script s"), "slice_archive_script is not supported")
	})
	t.Run("spec 08 #87 a missing or wrong key and a bad cipher are refused", func(t *testing.T) {
		dir := t.TempDir()
		start(t, args("-st file -encryption_key right -dir", dir)).Stop()
		refused(t, args("-st file -encryption_key wrong -dir", dir), "its key is missing or wrong")
		refused(t, args("-st file -dir", dir), "its key is missing or wrong")
		refused(t, args("-encrypt"), "encryption key required")
		refused(t, args("-encryption_key k -encryption_cipher rot13"), "encryption cipher not supported")
	})
	t.Run("bad values are named", func(t *testing.T) {
		for flags, text := range map[string]string{
			"-st bogus":            "unsupported store type: BOGUS",
			"-st file":             "for FILE stores, root directory must be specified",
			"-st sql":              `sql: unknown driver ""`,
			"-mb foo":              "mb should be a size, got 'foo'",
			"-mc -1":               "max channels limit cannot be negative (-1)",
			"-ns foo":              "malformed url: foo",
			"-file_compact_frag 0": "compact fragmentation value must at least be 1",
		} {
			refused(t, args(flags), text)
		}
	})
	t.Run("monitoring hides secrets", func(t *testing.T) {
		s := start(t, args("-m -1 -encryption_key s3cret -sql_source=s3cret"))
		if body := web.Of(s, t).Get("/debug/vars").Body; strings.Contains(body, "s3cret") ||
			!strings.Contains(body, "-encryption_key") {
			t.Error(body)
		}
	})
}

func TestExternalNATS(t *testing.T) {
	t.Parallel()
	t.Run("spec 08 #106 -secure verifies certificates and insecure does not", func(t *testing.T) {
		ca := certstest.NewAuthority(t, "ca")
		nats := server.Start(t, server.Options{
			Config: "authorization { token: t }\ntls { " + ca.Issue(t, certstest.Localhost()).Fields() + " }",
		})
		refused(t, args("-auth t -secure -ns", nats.URL("")), "certificate")
		refused(t, args("-auth x -tls_client_cacert", ca.File, "-ns", nats.URL("")), "Authorization Violation")
		for _, o := range []server.Options{
			args("-auth t -tls_client_cacert", ca.File, "-ns", nats.URL("")),
			{Config: "streaming { id: b, token: t, tls { insecure: true } }", Args: []string{"-ns", nats.URL("")}},
		} {
			o.Program = link(t)
			s := server.Launch(t, o)
			s.WaitFor(ready)
			if strings.Contains(s.Stderr(), "Listening for client connections") {
				t.Error("it opened a client port of its own")
			}
		}
	})
}

func TestEmbeddedServerServesTheAccountOfItsCredentials(t *testing.T) {
	t.Parallel()
	key, err := nkeys.CreateUser()
	must(t, err)
	public, _ := key.PublicKey()
	seed, _ := key.Seed()
	nkey := "nkey_seed_file: '" + file(t, string(seed)) + "'"
	for _, login := range []string{"account: A", "user: a, password: a", nkey} {
		s, err := program.New(program.Options{
			Modules:    standard.With(testcluster.Drivers()),
			DontListen: true,
			Config: "accounts { A { users: [{user: a, password: a}, {nkey: " + public + "}] }\n" +
				"B { users: [{user: b, password: b}] } }\nstreaming { " + login + " }",
		})
		must(t, err)
		must(t, s.Start())
		t.Cleanup(s.Shutdown)
		for _, user := range []string{"a", "b"} {
			nc, err := nats.Connect("", nats.InProcessServer(s), nats.UserInfo(user, user))
			must(t, err)
			t.Cleanup(nc.Close)
			c, err := stan.Connect("test-cluster", "c", stan.NatsConn(nc), stan.ConnectWait(server.Patience))
			if (err == nil) != (user == "a") {
				t.Fatalf("%s: user %s: %v", login, user, err)
			} else if err == nil {
				publish(t, c, "foo", 1, 1)
				subscribe(t, c, "foo", "").expect(1)
			}
		}
	}
}

func TestStreamingRoleChoosesTheStore(t *testing.T) {
	t.Parallel()
	o := server.Options{Dir: t.TempDir(), Args: web.AnyPort, Config: `
		storage { default: a, streaming: b, a { driver: memory }, b { driver: sqlite, file: b.db } }
		streaming {}`}
	s := server.Start(t, o)
	publish(t, connect(t, s.URL(""), "test-cluster", "c"), "foo", 1, 2)
	if line := s.Reload(strings.Replace(o.Config, "streaming {}", "streaming { id: x }", 1)); line.Level != "ERR" {
		t.Errorf("a changed streaming block gave %q", line.Raw)
	}
	s.Stop()
	s = server.Start(t, o)
	store := web.Of(s, t).Object("/streaming/storez")
	if store["type"] != "SQL" || web.Number(t, store, "total_msgs") != 2 {
		t.Error(store)
	}
}
