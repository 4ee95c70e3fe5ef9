//go:build integration

package plugins

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

const observedAccounts = `
	admin_socket: admin, http: "127.0.0.1:-1", system_account: SYS
	accounts {
		SYS { users: [{ user: admin, password: admin }] }
		APP { jetstream: enabled, users: [
			{ user: app, password: app }
			{ user: clerk, password: clerk, permissions { subscribe { deny: "orders.secret" } } }
		] }
		OTHER { users: [{ user: other, password: other }] }
	}
`

// Modules, by their path from this package.
const (
	redactModule  = "../../../examples/guests/redact/redact.wasm"
	grantedModule = "../../../wasm/testdata/granted.wasm"
	stampModule   = "../../../wasm/testdata/stamp.wasm"
	vetoModule    = "../../../wasm/testdata/veto.wasm"
)

// allGrants is what grantedModule needs.
const allGrants = `{"clock": true, "random": true, "log": true, "metrics": true, "state": 100, "files": "."}`

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func digestOf(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("sha256:%x", sha256.Sum256(content))
}

// startObserved starts a cluster of n1, n2 and so on, each with its own further configuration, and returns when each
// server gets the status of all.
func startObserved(t *testing.T, configs ...string) (servers []*server.Server) {
	t.Helper()
	var routes []string
	for range configs {
		routes = append(routes, freeport.Addr(t))
	}
	for i, config := range configs {
		servers = append(servers, server.Start(t, server.Options{Config: fmt.Sprintf(
			"server_name: n%d\ncluster { name: C, listen: %q, routes: [\"nats://%s\"] }\n%s\n%s",
			i+1, routes[i], strings.Join(routes, `", "nats://`), observedAccounts, config)}))
	}
	for _, s := range servers {
		until(t, func() (string, bool) {
			output, _ := as(t, s, "admin", "status", "--json")
			return output, strings.Count(output, `"server_id"`) == len(configs) && !strings.Contains(output, `"error"`)
		})
	}
	return servers
}

// until repeats a check until it succeeds. Its text describes the last failure.
func until(t *testing.T, check func() (string, bool)) {
	t.Helper()
	for deadline := time.Now().Add(2 * natsgo.Patience); ; time.Sleep(50 * time.Millisecond) {
		text, ok := check()
		if ok {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("still waiting, with:\n%s", text)
		}
	}
}

func pluginArguments(s *server.Server, user, verb string, args []string) []string {
	return append([]string{"plugin", verb, "-s", s.URL(user + ":" + user)}, args...)
}

// as runs "trellis plugin VERB" as a user.
func as(t *testing.T, s *server.Server, user, verb string, args ...string) (output string, ok bool) {
	t.Helper()
	return answered(t, s, pluginArguments(s, user, verb, args)...)
}

// answered runs a command again if a busy server was too slow to report.
func answered(t *testing.T, s *server.Server, args ...string) (output string, ok bool) {
	t.Helper()
	until(t, func() (string, bool) {
		output, ok = command(t, s.Path(""), args...)
		return output, !strings.Contains(output, ": no response\n")
	})
	return output, ok
}

func expectAll(t *testing.T, output string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(output) {
			t.Errorf("no match for %q in:\n%s", pattern, output)
		}
	}
}

// running is a command in the background.
type running struct {
	*exec.Cmd
	mu     sync.Mutex
	output strings.Builder
}

// background starts "trellis plugin VERB" as a user.
func background(t *testing.T, s *server.Server, user, verb string, args ...string) *running {
	t.Helper()
	r := &running{Cmd: exec.CommandContext(t.Context(), server.Binary(t), pluginArguments(s, user, verb, args)...)}
	r.Stdout, r.Stderr = r, r
	if err := r.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Wait() })
	return r
}

func (r *running) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.output.Write(p)
}

func (r *running) text() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.output.String()
}

// await repeats an action, which may be nil, until the output matches a pattern.
func (r *running) await(t *testing.T, pattern string, action func()) {
	t.Helper()
	until(t, func() (string, bool) {
		if action != nil {
			action()
		}
		return "no " + pattern + " in\n" + r.text(), regexp.MustCompile(pattern).MatchString(r.text())
	})
}

func TestConfiguredPluginsAreObservedAcrossTheCluster(t *testing.T) {
	t.Parallel()
	config := func(other, settings string) string {
		return fmt.Sprintf(`transforms: [
			{ name: redact, wasm: %q, on: publish, subjects: "orders.>", config: { members: [card] } }
			{ name: talk, wasm: %q, on: publish, subjects: talk, grants: %s }
			{ name: odd, wasm: %q, on: publish, subjects: odd, config: { %s } }
		]`, absolute(t, redactModule), absolute(t, grantedModule), allGrants, absolute(t, other), settings)
	}
	usual := config(stampModule, "version: 1")
	servers := startObserved(t, usual, usual, config(vetoModule, ""))
	var clients []*nats.Conn
	for _, s := range servers {
		clients = append(clients, natsgo.Connect(t, s.URL("app:app")))
	}

	t.Run("status lists every server and warns of a difference", func(t *testing.T) {
		overSocket, _ := answered(t, servers[1], "plugin", "status", "--socket", "admin")
		output, ok := as(t, servers[0], "admin", "status")
		if !ok || output != overSocket || strings.Count(output, "warning") != 1 {
			t.Errorf("as a client:\n%s\nover the socket:\n%s", output, overSocket)
		}
		for _, name := range []string{"n1", "n2", "n3"} {
			expectAll(t, output, `transform/redact .* running .* `+name+` .* `+digestOf(t, redactModule)[7:19])
		}
		expectAll(t, output, `warning: transform/odd differs between servers: `,
			digestOf(t, stampModule)[:19]+` on n1, n2`, digestOf(t, vetoModule)[:19]+` on n3`)
	})
	t.Run("logs shows earlier lines and follows new ones", func(t *testing.T) {
		natsgo.Publish(t, clients[1], "talk", "learlier\nline")
		natsgo.Flush(t, clients[1])
		output, _ := as(t, servers[0], "admin", "logs", "talk")
		expectAll(t, output, `^\S+ n2 WARN "earlier\\nline transform=talk"\n$`)
		logs := background(t, servers[0], "admin", "logs", "-f", "talk")
		logs.await(t, "earlier", nil)
		natsgo.Publish(t, clients[2], "talk", "llater")
		logs.await(t, "n3 WARN later", nil)
		if got := logs.text(); strings.Count(got, "earlier") != 1 {
			t.Errorf("a line is repeated:\n%s", got)
		}
	})
	t.Run("tap shows input and output from every server", func(t *testing.T) {
		tap := background(t, servers[0], "admin", "tap", "redact")
		for i, nc := range clients {
			want := fmt.Sprintf(`n%d on publish in account APP: replaced\n`, i+1) +
				`  in   orders.new \{"card":"4111"\}\n  out  orders.new \{"card":"[^4]`
			tap.await(t, want, func() { natsgo.Publish(t, nc, "orders.new", `{"card":"4111"}`) })
		}
	})
	t.Run("unknown names and other accounts get an error", func(t *testing.T) {
		for _, verb := range []string{"status", "logs", "tap"} {
			if output, ok := as(t, servers[0], "admin", verb, "nothing"); ok || !strings.Contains(output, `"nothing"`) {
				t.Errorf("%s prints\n%s", verb, output)
			}
			output, ok := as(t, servers[0], "app", verb, "redact")
			if ok || !strings.Contains(output, "system account") {
				t.Errorf("%s prints\n%s", verb, output)
			}
		}
	})
	t.Run("metrics count each verdict", func(t *testing.T) {
		for _, payload := range []string{"a", "b", "deadly"} {
			natsgo.Publish(t, clients[0], "odd", payload)
		}
		natsgo.Flush(t, clients[0])
		expectAll(t, web.Of(servers[0], t).Get("/metrics").Body,
			`gnatsd_transformz_verdicts\{.*transform="odd",verdict="replaced"\} 2\n`,
			`gnatsd_transformz_verdicts\{.*transform="odd",verdict="failed"\} 1\n`,
			`gnatsd_transformz_verdicts\{.*transform="odd",verdict="rejected"\} 0\n`)
	})
	t.Run("nats trace shows transforms", func(t *testing.T) {
		tool, err := exec.LookPath("nats")
		if err != nil {
			t.Skip("NOT TESTED: the nats command is not installed")
		}
		trace := func(s *server.Server, args ...string) string {
			args = append([]string{"--no-context", "--timeout=30s", "-s", s.URL("app:app")}, args...)
			cmd := exec.Command(tool, args...)
			cmd.Env = []string{"HOME=" + t.TempDir()}
			output, err := cmd.CombinedOutput()
			if err != nil {
				t.Errorf("nats %v: %v", args, err)
			}
			return string(output)
		}
		expectAll(t, trace(servers[0], "trace", "orders.new", `{"card":"4111"}`),
			"transform redact on publish: replaced")
		expectAll(t, trace(servers[2], "trace", "odd", "x"), `transform odd on publish: rejected.*\n.*Error: not here`)
	})
}

func TestReplayRunsStoredMessagesThroughALocalModule(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: "jetstream { store_dir: js }\n" + observedAccounts})
	js, err := natsgo.Connect(t, s.URL("app:app")).JetStream(nats.MaxWait(natsgo.Patience))
	if err != nil {
		t.Fatal(err)
	}
	config := nats.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders.>"}, Storage: nats.MemoryStorage, Retention: nats.WorkQueuePolicy,
	}
	if _, err := js.AddStream(&config); err != nil {
		t.Fatal(err)
	}
	for n := 1; n <= 100; n++ {
		subject, payload := "orders.new", fmt.Sprintf(`{"card":"%d"}`, n)
		if n%10 == 0 {
			subject, payload = "orders.old", `{"id":1}`
		}
		if n == 77 {
			payload = "deadly"
		}
		if _, err := js.Publish(subject, []byte(payload)); err != nil {
			t.Fatal(err)
		}
	}
	for _, gone := range []uint64{1, 41, 42, 43, 100} {
		if err := js.DeleteMsg("ORDERS", gone); err != nil {
			t.Fatal(err)
		}
	}
	redact := []string{"--replay", "ORDERS", "--config", `{"members":["card"]}`, absolute(t, redactModule)}

	output, ok := as(t, s, "app", "test", append([]string{"--count", "30"}, redact...)...)
	expectAll(t, output, `Message 2: replaced\n  in   orders.new \{"card":"2"\}\n  out  orders.new \{"card":"[^2]`,
		`Replayed 30 messages of ORDERS: 3 unchanged, 27 replaced, 0 dropped, 0 rejected, 0 failed\nCost per message`)
	if !ok {
		t.Error("a replay without failures has failed")
	}
	output, _ = as(t, s, "app", "test", append([]string{"--subjects", "*.old", "--from", "50", "--json"}, redact...)...)
	var report struct {
		Verdicts map[string]int
		Skipped  int
	}
	if json.Unmarshal([]byte(output), &report) != nil || report.Verdicts["unchanged"] != 5 || report.Skipped != 45 {
		t.Errorf("the JSON report is\n%s", output)
	}
	output, ok = as(t, s, "app", "test", "--replay", "ORDERS", "--config", `{"version":1}`,
		"--plugin", absolute(t, stampModule))
	expectAll(t, output, `Replayed 95 messages of ORDERS: 0 unchanged, 94 replaced, .* 1 failed`,
		`failed on message 77: .*trapped`)
	if ok {
		t.Error("a replay with a failure has succeeded")
	}
	if output, ok = as(t, s, "app", "test", "--replay", "NONE", absolute(t, vetoModule)); ok {
		t.Error("a replay of a missing stream has succeeded")
	}
	expectAll(t, output, "reading stream NONE: stream not found")
	for flag, reason := range map[string]string{"--from=999": "no message from", "--subjects=a": "selects no message"} {
		output, ok = as(t, s, "app", "test", append([]string{flag}, redact...)...)
		if ok {
			t.Errorf("a replay of no message has succeeded with %s", flag)
		}
		expectAll(t, output, "nothing was tested: .*"+reason)
	}
	if info, err := js.StreamInfo("ORDERS"); err != nil || info.State.Msgs != 95 || info.State.Consumers != 0 {
		t.Errorf("the replays have changed the stream: %+v, %v", info, err)
	}
}

func TestCommandsNameTheMissingPermission(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `authorization { users: [
		{ user: nopub, password: nopub, permissions { publish { deny: ">" } } }
		{ user: nosub, password: nosub, permissions { subscribe { deny: ">" } } }
	] }`})
	replay := []string{"--replay", "ORDERS", absolute(t, vetoModule)}
	for _, test := range []struct {
		user, verb, want string
		args             []string
	}{
		{"nopub", "status", "Permissions Violation for Publish to", nil},
		{"nosub", "status", "may not receive the response: .*Subscription to", nil},
		{"nopub", "test", `reading stream ORDERS: .*Publish to ".JS.API.STREAM.INFO.ORDERS"`, replay},
		{"nosub", "test", "reading stream ORDERS: .*Subscription to", replay},
	} {
		output, ok := as(t, s, test.user, test.verb, test.args...)
		if ok {
			t.Errorf("plugin %s has succeeded as %s", test.verb, test.user)
		}
		expectAll(t, output, test.want)
	}
}
