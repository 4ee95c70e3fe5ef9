//go:build integration

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestThreeServersClusterWithAnyPasswordFromTheEnvironment(t *testing.T) {
	t.Parallel()
	const text = `expand_variables: true
		cluster {
			name: c, listen: "${LISTEN}"
			authorization { user: route, password: "${PASSWORD}" }
			routes: ["nats://route:${url:PASSWORD}@${SEED}"]
		}`
	addresses := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	var clients []*nats.Conn
	for _, address := range addresses {
		env := []string{`PASSWORD=a@b/c$d#e"f`, "LISTEN=" + address, "SEED=" + addresses[0]}
		s := server.Start(t, server.Options{Config: text, Env: env})
		nc, err := nats.Connect(s.URL(""))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		clients = append(clients, nc)
		shown := command{args: []string{"config", "show", s.Path("server.conf")}, env: env}.run(t).expect(t, succeeds)
		if strings.Contains(shown.stdout, "a@b") || strings.Contains(shown.stdout, "a%40b") {
			t.Errorf("the password is shown:\n%s", shown.stdout)
		}
	}
	for i, nc := range clients {
		subject := fmt.Sprint("server.", i)
		if _, err := nc.Subscribe(subject, func(m *nats.Msg) { _ = m.Respond(nil) }); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, func() error {
			_, err := clients[(i+1)%len(clients)].Request(subject, nil, server.Patience/10)
			return err
		})
	}
}

func TestAnUnsetVariableFailsTheCheckWithItsPosition(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"server.conf", "server.toml"} {
		path := file(t, name, "expand_variables = true\n  server_name = \"a-${TRELLIS_TEST_UNSET}\"\n")
		run(t, "-t", "-c", path).expect(t, fails, path+":2:3: variable TRELLIS_TEST_UNSET is not set")
	}
}

func TestConfigConvertKeepsReferencesAndPatterns(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{
		"server.conf": `expand_variables: true
			server_name: "${TRELLIS_TEST_UNSET:-n}-$${x}"
			accounts { include "accounts.d/*.conf" }
			websocket { port: 1, no_tls: true }
			include? local.conf
			include? absent.conf`,
		"accounts.d/a.conf": `A { users: [{user: x, password: "${file:../x.secret}"}, include "users/*.conf"] }`,
		"accounts.d/b.conf": "B {}", "accounts.d/users/y.conf": "user: y, password: z",
		"local.conf": "websocket { port: 2, no_tls: true }", "back/x.secret": "word",
	})
	in := func(args ...string) result { return command{args: args, dir: dir}.run(t).expect(t, succeeds) }
	in("config", "convert", "server.conf").expect(t, succeeds, `"${TRELLIS_TEST_UNSET:-n}-$${x}"`,
		`"include!" = ["accounts.d/*.toml"]`, `"include?" = ["local.toml", "absent.toml"]`)
	in("config", "convert", "server.conf", "-o", "server.toml")
	in("config", "convert", "server.toml", "-o", "back/server.conf")
	writeFiles(t, dir, map[string]string{"x.secret": "word"})
	digestOf := func(name string) string {
		return regexp.MustCompile(`sha256:\w+`).FindString(in("-t", "-c", name).stderr)
	}
	for _, name := range []string{"server.toml", "back/server.conf"} {
		if got, want := digestOf(name), digestOf("server.conf"); got != want || got == "" {
			t.Errorf("%s has the digest %q, want %q", name, got, want)
		}
	}
	text, err := os.ReadFile(filepath.Join(dir, "back", "accounts.d", "a.conf"))
	if err != nil || !strings.Contains(string(text), `include "users/*.conf"`) ||
		!strings.Contains(string(text), "${file:../x.secret}") {
		t.Errorf("wrote %s, %v", text, err)
	}
}
