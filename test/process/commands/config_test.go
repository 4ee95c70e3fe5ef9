//go:build integration

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestConfigCheck(t *testing.T) {
	t.Parallel()
	good := file(t, "good.conf", "port: 4222\nauthorization { token: $TOKEN }\n")
	checked := command{args: []string{"config", "check", good}, env: []string{"TOKEN=x"}}.run(t).expect(t, succeeds, "good.conf is valid (sha256:")
	tested := command{args: []string{"-t", "-c", good}, env: []string{"TOKEN=x"}}.run(t).expect(t, succeeds)
	digest := regexp.MustCompile(`sha256:[0-9a-f]{64}`)
	if a, b := digest.FindString(checked.stdout), digest.FindString(tested.stderr); a != b || a == "" {
		t.Errorf("check says %q, -t %q", a, b)
	}
	run(t, "config", "check", good).expect(t, fails, "variable reference for 'TOKEN' on line 2")

	bad := file(t, "bad.conf", "prot: 4222\nport: many\nping_interval: 30\nmax_payload: 1MB\n")
	r := run(t, "config", "check", "-c", bad).expect(t, fails, "2 errors, 1 warning")
	for _, line := range []string{
		bad + `:1:0: error: unknown field "prot"`,
		bad + `:2:1: error: `,
		bad + `:3:1: warning: invalid use of field "ping_interval"`,
	} {
		if !strings.Contains(r.stdout, line) {
			t.Errorf("%q is missing in\n%s", line, r.stdout)
		}
	}
	if strings.Count(r.stdout, "\n") != 3 {
		t.Errorf("printed\n%s", r.stdout)
	}

	run(t, "config", "check", file(t, "warned.conf", "ping_interval: 30\n")).expect(t, fails, "0 errors, 1 warning")
	run(t, "config", "check", file(t, "driver.conf", "auth: [ {driver: palmist} ]\n")).expect(t, fails, "palmist")
	run(t, "config", "check", file(t, "user.conf", "no_auth_user: nobody\nauthorization { users: [ {user: a, password: b} ] }\n")).expect(t, fails, "nobody")
	run(t, "config", "check", file(t, "store.conf", "port: 4222\nstorage { x: {} }\n")).expect(t, fails, `store.conf:2:11: error: store "x" names no driver`)
	run(t, "config", "check", filepath.Join(t.TempDir(), "gone")).expect(t, fails, "gone")
	run(t, "config", "check", file(t, "broken.toml", "port = \n")).expect(t, fails, "broken.toml:1:")
	run(t, "-t", "-c", file(t, "operator.conf", "operator: \"/no/such/operator.jwt\"\n")).expect(t, fails, "operator JWT")
}

func TestChecksRefuseAPluginSettingThatIsNotUTF8(t *testing.T) {
	t.Parallel()
	program, err := os.Executable() // it has no manifest, and a check does not run it
	if err != nil {
		t.Fatal(err)
	}
	for contract, text := range map[string]string{
		"transform": `transforms: [{name: a, process: %q, on: publish, subjects: o, config: {a: "caf\xe9"}}]`,
		"auth":      `auth: [{process: %q, config: {a: "caf\xe9"}}]`,
		"storage":   `store_dir: state, storage { main { process: %q, config: {a: "caf\xe9"} } }`,
	} {
		path := file(t, contract+".conf", fmt.Sprintf(text, program))
		run(t, "config", "check", path).expect(t, fails, contract+".conf:1:", "a setting is not valid UTF-8")
		run(t, "-t", "-c", path).expect(t, fails, contract+".conf:1:", "a setting is not valid UTF-8")
	}
}

func TestConfigShow(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("server.conf", `listen: 127.0.0.1:4333
max_payload: 64KB
PASS: hidden-word
include users.conf
cluster { listen: "127.0.0.1:6222", routes: ["nats://u:hidden-word@127.0.0.1:6223"], authorization {user: a, password: $PASS} }
leafnodes { remotes: [ {url: "nats://hidden-word@h:7422"} ] }
auth: [ {driver: token, config: {token: hidden-word}} ]
storage { fast: {dsn: "hidden-word"}, default: main, main: {driver: postgres, dsn: "hidden-word", seal {key: hidden-word, previous: [hidden-word]}} }
`)
	write("users.conf", "accounts { A: { users: [ {user: x, password: $HIDDEN} ] } }\n")
	show := command{args: []string{"config", "show", "server.conf", "-D", "-p", "4444"}, dir: dir, env: []string{"HIDDEN=hidden-word"}}
	r := show.run(t).expect(t, succeeds)
	rows := make(map[string][]string)
	for line := range strings.Lines(r.stdout) {
		fields := strings.Fields(line)
		rows[fields[0]] = fields[1:]
	}
	for path, want := range map[string]string{
		"host":                           "127.0.0.1 server.conf:1:0",
		"port":                           "4444 command line",
		"debug":                          "true command line",
		"max_payload":                    "65536 server.conf:2:1",
		"max_connections":                "65536 default",
		"accounts.A.users[0].user":       "x users.conf:1:26",
		"accounts.A.users[0].password":   "[REDACTED] users.conf:1:35",
		"cluster.authorization.password": "[REDACTED] server.conf:5:110",
		"cluster.pool_size":              "3 default",
		"cluster.routes":                 `["nats://[REDACTED]@127.0.0.1:6223"] server.conf:5:37`,
		"leafnodes.remotes[0].urls":      "nats://[REDACTED]@h:7422 server.conf:6:25",
		"auth[0].config.token":           "[REDACTED] server.conf:7:34",
		"storage.fast":                   `{"dsn":"[REDACTED]"} server.conf:8:11`,
		"storage.default":                "main server.conf:8:39",
		"storage.main.driver":            "postgres server.conf:8:61",
		"storage.main.dsn":               "[REDACTED] server.conf:8:79",
		"storage.main.prefix":            "trellis_ default",
		"storage.main.scrub":             "1048576 default",
		"storage.main.seal.key":          "[REDACTED] server.conf:8:105",
		"storage.main.seal.previous":     "[REDACTED] server.conf:8:123",
		"storage.main.seal.cipher":       "chachapoly default",
	} {
		if got := strings.Join(rows[path], " "); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	if _, shown := rows["PASS"]; shown || strings.Contains(r.stdout, "hidden-word") {
		t.Errorf("a secret is shown:\n%s", r.stdout)
	}
	if rows["cluster.host"] != nil || rows["ocsp"] != nil {
		t.Errorf("what does not hold is shown:\n%s", r.stdout)
	}
	run(t, "config", "show", "--user", "ann", "--pass", "hidden-word").expect(t, succeeds, "ann", "[REDACTED]", "command line")
	run(t, "config", "show").expect(t, succeeds, "port", "4222", "default")
	run(t, "config", "show", file(t, "bad.conf", "prot: 1\n")).expect(t, fails, `unknown field "prot"`)
}

func TestConfigDocs(t *testing.T) {
	t.Parallel()
	run(t, "config", "docs", "max_payload").expect(t, succeeds, "max_payload\n    Maximum message size", "type:     integer (bytes)", "default:  1048576", "reload:   yes")
	run(t, "config", "docs", "MAX_PAYLOAD").expect(t, succeeds, "Maximum message size")
	run(t, "config", "docs", "port").expect(t, succeeds, "port\n    Listen port", "flags:    -p, -port")
	run(t, "config", "docs", "cluster.authorization").expect(t, succeeds, "cluster.authorization\n", "options:")
	run(t, "config", "docs", "users.password").expect(t, succeeds, "authorization.users.password", "accounts.users.password", "secret:")
	run(t, "config", "docs", "max_paylod").expect(t, fails, `there is no option "max_paylod"; did you mean "max_payload"?`)
	run(t, "config", "docs", "Storage.Name.dsn").expect(t, succeeds,
		"storage.NAME.dsn\n", "secret:   never printed", "driver postgres", "driver mysql", "reload:   yes")
	run(t, "config", "docs", "postgres").expect(t, succeeds, "storage driver postgres", "storage.NAME.dsn\n")
	run(t, "config", "docs", "http").expect(t, succeeds, "http\n", "auth driver http", "auth.config.url\n")
	run(t, "config", "docs", "webhooks").expect(t, succeeds, "modules.webhooks.endpoints.url\n")
	run(t, "config", "docs", "postgress").expect(t, fails, `did you mean "postgres"?`)
	run(t, "config", "docs", "storage.NAME.dir").expect(t, succeeds, "reload:   no")
	run(t, "config", "docs", "storage.NAME.seal.previous").expect(t, succeeds, "storage.NAME.seal.previous\n", "secret:")

	page, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "reference", "options.md"))
	if err != nil {
		t.Fatal(err)
	}
	all := run(t, "config", "docs").expect(t, succeeds, "# Options", "## Top level", "| `max_payload` |", "# Flags", "## `storage.NAME`: driver file")
	if string(page) != all.stdout {
		t.Error("docs/reference/options.md is stale: trellis config docs > docs/reference/options.md")
	}
}

func TestConfigConvert(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"server.conf": `# what the server does
port: 4333 # clients
include "parts/users.conf"
max_payload: 64KB
authorization_timeout: $TIMEOUT
cluster {
  name: east
  include parts/routes.conf
}
`,
		"parts/users.conf":  "PASS: secret\naccounts { A: { users: [ {user: x, password: $PASS} ] } }\n",
		"parts/routes.conf": "# others\nroutes: [ nats://a:6222 ]\n",
	} {
		text = strings.ReplaceAll(text, "authorization_timeout: $TIMEOUT\n", "ping_interval: $INTERVAL\n")
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	in := func(args ...string) result {
		t.Helper()
		return command{args: append([]string{"config"}, args...), dir: dir, env: []string{"INTERVAL=90s"}}.run(t)
	}
	printed := in("convert", "server.conf").expect(t, succeeds, "parts/users.toml is included: convert it too, or use -o")
	in("convert", "server.conf", "-o", "new.toml").expect(t, succeeds)
	text, err := os.ReadFile(filepath.Join(dir, "new.toml"))
	if err != nil || string(text) != printed.stdout {
		t.Fatalf("wrote %q, %v; printed %q", text, err, printed.stdout)
	}
	for _, want := range []string{
		"# what the server does\nport = 4333 # clients\n", `include = ["parts/users.toml"]`, "max_payload = 65536", `ping_interval = "$INTERVAL"`,
		"[cluster]\nname = \"east\"\n", "# others\nroutes = [\"nats://a:6222\"]",
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%q is missing in\n%s", want, text)
		}
	}
	in("convert", "new.toml", "-o", "again/new.conf").expect(t, fails, "again")
	if err := os.MkdirAll(filepath.Join(dir, "again", "parts"), 0o755); err != nil {
		t.Fatal(err)
	}
	in("convert", "new.toml", "-o", "again/new.conf").expect(t, succeeds)
	in("convert", "new.toml", "-o", "again/new.conf").expect(t, fails, "exists")

	digest := regexp.MustCompile(`sha256:[0-9a-f]{64}`)
	digestOf := func(name string) string {
		t.Helper()
		test := command{args: []string{"-t", "-c", name}, dir: dir, env: []string{"INTERVAL=90s"}}
		return digest.FindString(test.run(t).expect(t, succeeds).stderr)
	}
	want := digestOf("server.conf")
	for _, name := range []string{"new.toml", "again/new.conf"} {
		if got := digestOf(name); got != want {
			t.Errorf("%s has the digest %s, want %s", name, got, want)
		}
	}

	for text, want := range map[string]string{
		"port: 1\nport: 2\n":               `the duplicate key "port" cannot be written in TOML`,
		"a { x: $PORT }\nPORT: 4333\n":     "which depends on the order of variables",
		"include gone.conf\n":              "gone.conf",
		"include server.conf\nport: {\n":   "Parse error",
		"a {\n include server.conf\n}\n":   "includes itself",
		"authorization { token: $2b$x }\n": `a reference to "2b$x" cannot be written in TOML`,
	} {
		if r := run(t, "config", "convert", file(t, "server.conf", text)).expect(t, fails, want); r.stdout != "" {
			t.Errorf("%q: printed %s", text, r.stdout)
		}
	}
}
