//go:build integration

package scenarios

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// stores is a configuration with stores in both forms. MORE is put into the storage block.
var stores = file{
	name: "stores",
	conf: `listen: "127.0.0.1:-1"
http: "127.0.0.1:-1"
store_dir: state
storage {
  default: main
  main { driver: file, dir: main, seal { key: "hidden-word" } }
  archive { driver: sqlite, file: archive.db, sync: interval }
MORE}
`,
	toml: `listen = "127.0.0.1:-1"
http = "127.0.0.1:-1"
store_dir = "state"
[storage]
default = "main"
main = { driver = "file", dir = "main", seal = { key = "hidden-word" } }
archive = { driver = "sqlite", file = "archive.db", sync = "interval" }
MORE`,
}

// Both forms open the same stores, and show them everywhere.
func TestStoresOfAConfiguration(t *testing.T) {
	t.Parallel()
	stores.with("MORE", "").in(t, func(t *testing.T, o server.Options) {
		o.Listen = "none"
		s := server.Start(t, o)
		s.WaitFor("Storage opened")
		for _, line := range []string{"store=main driver=file survives=power sealed=true", "store=archive driver=sqlite survives=process sealed=false", "store=memory driver=memory survives=none"} {
			s.WaitFor(line)
		}
		site := web.Of(s, t)
		if a := site.Get("/healthz"); a.Body != `{"status":"ok"}` {
			t.Errorf("healthz: %s", a.Body)
		}
		metrics := site.Get("/metrics").Body
		for _, want := range []string{
			`gnatsd_storez_online{class="power",driver="file",server_id="`, `gnatsd_storez_sealed{class="power",driver="file",`,
			`gnatsd_storez_online{class="process",driver="sqlite",`, `gnatsd_storez_logs{class="none",driver="memory",`,
		} {
			if !strings.Contains(metrics, want) {
				t.Errorf("no %s in the metrics", want)
			}
		}
		for _, page := range []string{metrics, site.Get("/varz").Body, s.Stderr()} {
			if strings.Contains(page, "hidden-word") {
				t.Errorf("a key is shown in\n%s", page)
			}
		}
		if code := s.Stop(); code != 0 {
			t.Errorf("ended with %d", code)
		}
	})
}

// refused starts the program and expects that it does not begin to serve.
func refused(t *testing.T, o server.Options, texts ...string) {
	t.Helper()
	s := server.Launch(t, o)
	if code := s.Wait(); code != 1 {
		t.Errorf("ended with %d", code)
	}
	for _, text := range texts {
		if !strings.Contains(s.Stderr(), text) {
			t.Errorf("it does not say %q but\n%s", text, s.Stderr())
		}
	}
}

// Every mistake is told at once, with its place, by a start, by -t and by the check.
func TestWrongStores(t *testing.T) {
	t.Parallel()
	const mistakes = `storage {
  default: nowhere
  a { driver: nope }
  b { driver: file, dirr: x }
  c { driver: file, dir: c, sync: sometimes, seal { key: k, cipher: rot13 } }
  d { driver: postgres, readers: 0 }
  e: 7
  f { dir: f }
}
`
	texts := []string{
		`server.conf:2:3: default: there is no store "nowhere"`,
		`server.conf:3:7: store "a": unknown storage driver "nope", this program has: file, memory, mysql, postgres, sqlite, tiered`,
		`server.conf:4:21: unknown field "dirr"`,
		`server.conf:4:3: missing option "dir"`,
		`server.conf:5:29: sync is "sometimes", but must be "always" or "interval"`,
		`server.conf:5:61: unknown cipher "rot13"`,
		`server.conf:6:25: readers must be at least 1`,
		`server.conf:7:3: expected store "e" to be a block`,
		`server.conf:8:3: store "f" names no driver`,
	}
	refused(t, server.Options{Config: mistakes}, texts...)
	refused(t, server.Options{Config: mistakes, Args: []string{"-t"}}, texts...)
	refused(t, server.Options{Config: "storage { default: nowhere, a { driver: file, dir: a } }\n"}, `server.conf:1:10: default: there is no store "nowhere"`)
	refused(t, server.Options{Config: "storage { a { driver: file, dir: a }, b { driver: file, dir: b } }\n"}, "storage has several stores. Add `default: a` to it")
	refused(t, server.Options{Config: "storage { replicated: a, a { driver: postgres, dsn: x } }\n"}, "server.conf:1:10: replicated: ", `store "a"`)
}

// What cannot be opened is refused with the store, its place and the cause, and the server serves nobody.
func TestStoresThatCannotBeOpened(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		block string
		texts []string
	}{
		"no database": {
			`main { driver: postgres, dsn: "postgres://ann:hidden-word@127.0.0.1:1/none?sslmode=disable" }`,
			[]string{"server.conf:2:1: ", `store "main": postgres: database "none" on 127.0.0.1`, "connect"},
		},
		"no database of MariaDB": {
			`main { driver: mysql, dsn: "ann:hidden-word@tcp(127.0.0.1:1)/none" }`,
			[]string{"server.conf:2:1: ", `store "main": mysql: database "none" on 127.0.0.1:1`, "connect"},
		},
		"no data source": {`main { driver: postgres }`, []string{`store "main": postgres: one of dsn and dsn_file must be set`}},
		"no directory":   {`main { driver: sqlite, file: gone/main.db }`, []string{"server.conf:2:1: ", `store "main": sqlite: `, "gone"}},
		"a file in the way": {
			`main { driver: file, dir: server.conf }`,
			[]string{"server.conf:2:1: ", `store "main": `, "not a directory"},
		},
		"a second one": {
			"default: main\nmain { driver: file, dir: d }\nother { driver: file, dir: d }",
			[]string{"server.conf:4:1: ", `store "other": store is open elsewhere: `},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := server.Launch(t, server.Options{Config: "storage {\n" + test.block + "\n}\n"})
			if code := s.Wait(); code != 1 {
				t.Errorf("ended with %d", code)
			}
			for _, text := range test.texts {
				if !strings.Contains(s.Stderr(), text) {
					t.Errorf("it does not say %q but\n%s", text, s.Stderr())
				}
			}
			if strings.Contains(s.Stderr(), "hidden-word") || strings.Contains(s.Stderr(), "Listening for client") {
				t.Errorf("it shows a secret, or serves:\n%s", s.Stderr())
			}
		})
	}
}

// A directory of nats-server stays as it is, and the message says how its streams are taken over.
func TestDirectoryOfAnotherServer(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	files := map[string]string{
		"jetstream/$G/streams/X/meta.inf": `{"name":"X"}`, "jetstream/$G/streams/X/meta.sum": "0011", "jetstream/$G/streams/X/msgs/1.blk": "a message",
	}
	for name, text := range files {
		path := filepath.Join(dir, "data", filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, place := range []string{"data", "data/jetstream", "data/jetstream/$G/streams/X"} {
		refused(t, server.Options{Dir: dir, Config: "storage { main { driver: file, dir: '" + place + "' } }\n"},
			"server.conf:1:", `store "main": `, "left untouched", "nats stream backup", "nats stream restore")
	}
	found := 0
	err := filepath.WalkDir(filepath.Join(dir, "data"), func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		found++
		below, err := filepath.Rel(filepath.Join(dir, "data"), path)
		if text, readErr := os.ReadFile(path); readErr != nil || files[filepath.ToSlash(below)] != string(text) {
			t.Errorf("%s has become %q, %v", below, text, readErr)
		}
		return err
	})
	if err != nil || found != len(files) {
		t.Errorf("%d files are there, of %d: %v", found, len(files), err)
	}
}

// What is configured about stores changes as a whole or not at all.
func TestStoresReloaded(t *testing.T) {
	t.Parallel()
	conf := func(more string) string { return stores.with("MORE", more).conf }
	s := server.Start(t, server.Options{Config: conf(""), Listen: "none"})
	site := web.Of(s, t)
	online := func(names ...string) {
		t.Helper()
		metrics := site.Get("/metrics").Body
		if n := strings.Count(metrics, "\ngnatsd_storez_online{"); n != len(names) {
			t.Errorf("%d stores are shown, want %v", n, names)
		}
		for _, name := range names {
			if !strings.Contains(metrics, `store="`+name+`"} 1`) {
				t.Errorf("store %s is not online", name)
			}
		}
	}
	reload := func(text, want string) {
		t.Helper()
		if line := s.Reload(text); !strings.Contains(line.Text, want) {
			t.Errorf("the reload ended with %q, want %q", line.Text, want)
		}
	}
	online("main", "archive", "memory")
	reload(conf("  fast { driver: memory }\n  memory: fast\n  streaming: archive\n"), "Reloaded server configuration")
	online("main", "archive", "fast")
	reload(strings.Replace(conf(""), "default: main", "default: archive", 1), "Reloaded server configuration")
	online("main", "archive", "memory")
	for text, want := range map[string]string{
		strings.Replace(conf(""), "dir: main", "dir: elsewhere", 1):                                `stores.conf`,
		strings.Replace(conf(""), "hidden-word", "other-word", 1):                                  `store "main": config reload not supported for the settings of a store`,
		strings.Replace(conf(""), "store_dir: state", "store_dir: new", 1):                         "config reload not supported",
		conf("  fast { driver: memory }\n  late { driver: file, dir: state/trellis.catalogue }\n"): `store "late": `,
		conf("  late { driver: nope }\n"):                                                          `unknown storage driver "nope"`,
	} {
		want = strings.Replace(want, "stores.conf", "config reload not supported for the settings of a store", 1)
		reload(text, want)
		online("main", "archive", "memory")
	}
	reload("listen: \"127.0.0.1:-1\"\nhttp: \"127.0.0.1:-1\"\nstore_dir: state\nstorage { main { driver: file, dir: main, seal { key: \"hidden-word\" } } }\n", "Reloaded server configuration")
	online("main", "memory")
	s.WaitFor("Storage closed")
}

// Logs whose store left the configuration are told, and do not make the server unhealthy; a store that
// cannot be written does.
func TestMissingStore(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: stores.with("MORE", "").conf, File: "server.conf", Listen: "none"})
	s.Stop()
	s.Write("orders.jsonl", `{"log":"0f000000000000000000000000000000","label":"ORDERS","first":1,"last":1}`+"\n")
	trellis(t, s.Path(""), "store", "import", "-c", "server.conf", "--store", "archive", "--from", "orders.jsonl")

	const without = "listen: \"127.0.0.1:-1\"\nhttp: \"127.0.0.1:-1\"\nstore_dir: state\nstorage { main { driver: file, dir: main, seal { key: \"hidden-word\" } } }\n"
	s = server.Start(t, server.Options{Dir: s.Path(""), Config: without, Listen: "none"})
	s.WaitForAt("WRN", "Logs are offline: their store is not configured")
	site := web.Of(s, t)
	if a := site.Request(http.MethodGet, "/healthz"); a.Status != http.StatusOK || a.Body != `{"status":"ok","missing_stores":[{"store":"archive","logs":1}]}` {
		t.Errorf("healthz: %d %s", a.Status, a.Body)
	}
	metrics := site.Get("/metrics").Body
	for _, want := range []string{`gnatsd_storez_logs{class="",driver="",`, `store="archive"} 0`} {
		if !strings.Contains(metrics, want) {
			t.Errorf("no %s in the metrics", want)
		}
	}
	s.Stop()
	if out := trellis(t, s.Path(""), "store", "inspect", "-c", "server.conf"); !strings.Contains(out, "store archive\n  offline: it is not configured\n  logs in it: 1") {
		t.Errorf("inspected\n%s", out)
	}
}

func TestAStreamInAMissingSealedStoreFailsTheHealthCheck(t *testing.T) {
	t.Parallel()
	const conf = `listen: "127.0.0.1:-1", http: "127.0.0.1:-1"
jetstream { store_dir: state }
storage { default: NAME, NAME { driver: file, dir: NAME, seal { key: "hidden-word" } } }
`
	start := func(dir, store string) *server.Server {
		text := strings.ReplaceAll(conf, "NAME", store)
		return server.Start(t, server.Options{Dir: dir, Config: text, Listen: "none"})
	}
	dir := t.TempDir()
	s := start(dir, "vault")
	nc := natsgo.Connect(t, s.URL(""))
	reply, err := nc.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), time.Minute)
	if err != nil || strings.Contains(string(reply.Data), `"error"`) {
		t.Fatalf("create: %v, %v", reply, err)
	}
	s.Stop()

	s = start(dir, "other")
	a := web.Of(s, t).Request(http.MethodGet, "/healthz")
	if a.Status != http.StatusServiceUnavailable || !strings.Contains(a.Body, "vault") {
		t.Errorf("without the store: %d %s", a.Status, a.Body)
	}
	s.Stop()

	a = web.Of(start(dir, "vault"), t).Request(http.MethodGet, "/healthz")
	if strings.Contains(a.Body, "could not be recovered") {
		t.Errorf("with the store: %d %s", a.Status, a.Body)
	}
}
