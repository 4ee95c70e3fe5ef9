//go:build integration

package registry

import (
	"context"
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/wasm"
)

func TestDeployUpgradeRollBackAndRemove(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	b := w.startBroker("")
	short := w.digest("redact.wasm")[:19]

	w.run(deployRedact + "redact redact.wasm").succeeds("Deployed redact version 1 (" + short + ") on 1 server: one\n")
	b.expect(order, maskedOrder)

	w.write("settings.json", "\ufeff{\r\n\"members\": [\"card\"], \"mask\": \"x\"\r\n}\r\n")
	w.run("trellis plugin deploy redact --config @settings.json").succeeds("version 2")
	b.expect(order, `{"card":"x"}`)

	w.run("trellis plugin rollback redact").succeeds("Rolled redact back to version 1")
	b.expect(order, maskedOrder)
	w.run("trellis plugin rollback --to 2 redact").succeeds("Rolled redact back to version 2")
	w.run("trellis plugin history").succeeds("redact", short)
	w.run("trellis plugin history redact").succeeds("admin (SYS)", "redact.wasm", "Current: version 2", `"orders.>"`)

	w.run("trellis plugin remove redact").succeeds("Removed redact from 1 server")
	b.expect(order, order)
	var history api.Deployment
	w.run("trellis plugin history --json redact").succeeds().decode(&history)
	var actions []api.Action
	for _, change := range history.History {
		actions = append(actions, change.Action)
	}
	want := []api.Action{api.Deploy, api.Deploy, api.Rollback, api.Rollback, api.Remove}
	if !slices.Equal(actions, want) || history.Current != nil {
		t.Errorf("history has %v and the current version %v", actions, history.Current)
	}
	w.run("trellis plugin rollback redact").succeeds("version 2")
	b.expect(order, `{"card":"x"}`)
}

func expectOptions(t *testing.T, r result, want string) {
	t.Helper()
	var got struct{ Current struct{ Options any } }
	r.succeeds().decode(&got)
	var wanted any
	if err := json.Unmarshal([]byte(want), &wanted); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got.Current.Options, wanted) {
		t.Errorf("%s: the options are\n%v, want\n%v", r.command, got.Current.Options, wanted)
	}
}

func TestUpgradeKeepsOptionsThatItDoesNotName(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.startBroker("")
	const kept = `"on": ["publish", "deliver"], "subjects": ["orders.>", "carts.*", "a,b"], "accounts": ["APP"],
		"kinds": ["MQTT"], "on_error": "pass", "order": -3, "emit": [">"], "timeout": "1s",
		"config": {"members": ["card"]}`
	expectOptions(t, w.run(`trellis plugin deploy --json --on publish,deliver --subjects 'orders.>, carts.*' \
		--subjects '["a,b"]' --except orders.test --accounts APP --kinds MQTT --on-error pass --order -3 --emit '>' \
		--timeout 1s --config '{ members: [card] }' --grants clock,state=1MB --grants '{"log": true}' \
		--limits memory=16MB,fuel=100000 --sha256 `+w.digest("redact.wasm")+` redact redact.wasm`),
		`{`+kept+`, "except": ["orders.test"], "grants": {"clock": true, "state": "1MB", "log": true},
			"limits": {"memory": "16MB", "fuel": 100000}}`)
	expectOptions(t, w.run("trellis plugin deploy --json --unset except,grants.clock --limits fuel=200000 redact"),
		`{`+kept+`, "grants": {"state": "1MB", "log": true}, "limits": {"memory": "16MB", "fuel": 200000}}`)
}

func TestEveryOptionHasAFlag(t *testing.T) {
	t.Parallel()
	help := newWorkspace(t).run("trellis plugin deploy --help").succeeds()
	arguments := []string{"name", "wasm", "script", "process", "address"}
	rows := slices.Concat(config.Table().Lookup("transforms").Table.Options(), wasm.Runtime{}.Options().Options())
	for _, o := range rows {
		if slices.Contains(arguments, o.Name) {
			continue
		}
		line := regexp.MustCompile(`(?m)^ +--` + strings.ReplaceAll(o.Name, "_", "-") + `\b.*`).FindString(help.stdout)
		if line == "" {
			t.Errorf("%s has no flag", o.Name)
		}
		if o.Table == nil {
			continue
		}
		for _, member := range o.Table.Options() {
			if !strings.Contains(line, " "+member.Name) {
				t.Errorf("the help of %s lacks %s", o.Name, member.Name)
			}
		}
	}
}

func TestTenantDeploysAndTheOperatorRemoves(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	b := w.startBroker("accounts: [APP]")
	w.run(deployRedact + "--user app redact redact.wasm").succeeds("Deployed APP/redact version 1")
	b.expect(order, maskedOrder)
	w.run("trellis plugin history").succeeds("APP/redact")
	w.run("trellis plugin remove redact").fails("redact")
	w.run("trellis plugin remove --owner APP redact").succeeds("Removed APP/redact")
	for arguments, want := range map[string]string{
		"--all": "--owner", "--owner APP --all redact": "either", "--owner APP --owner B --all": "one --owner",
	} {
		if r := w.run("trellis plugin remove " + arguments); r.code != 2 || !strings.Contains(r.stderr, want) {
			t.Errorf("%s: exit code %d: %s", arguments, r.code, r.stderr)
		}
	}
	w.run("trellis plugin remove --owner A* --all").fails("is a pattern")
	w.run("trellis plugin remove --owner APP --all").succeeds("Deleted the history of 1 transform")
	w.run("trellis plugin remove --owner APP --all").succeeds("has no deployed transforms")
	b.expect(order, order)
}

func TestBadInputChangesNothing(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	b := w.startBroker("max_grants { clock: true }")
	w.run(deployRedact + "redact redact.wasm").succeeds()
	w.write("notes.wasm", "not a module")
	w.write("cut.wasm", w.read("redact.wasm")[:1000])
	w.write("huge.wasm", "\x00asm")
	if err := os.Truncate(w.path("huge.wasm"), 129<<20); err != nil {
		t.Fatal(err)
	}
	for arguments, want := range map[string]string{
		"redact notes.wasm":                                     "notes.wasm is not a WASM module",
		"redact cut.wasm":                                       "not a guest",
		"redact huge.wasm":                                      "too large",
		"redact missing.wasm":                                   "missing.wasm",
		"--signature notes.wasm redact redact.wasm":             "neither a cosign bundle nor an ECDSA signature",
		"--sha256 abc redact redact.wasm":                       "not a SHA-256 digest",
		"--grants log redact":                                   "log",
		"--on-error ignore redact":                              "ignore",
		`--config '{"mask": "x"}' redact`:                       "members",
		"--on publish new redact.wasm":                          "subjects",
		"redact oci://user:hunter2@localhost/redact":            "credentials come from docker login",
		"redact redact.wasm --sha256 " + w.digest("stamp.wasm"): "checksum mismatch",
	} {
		r := w.run("trellis plugin deploy --json " + arguments).fails(want)
		var output struct{ Error api.Error }
		r.decode(&output)
		if output.Error.Code == "" || !strings.Contains(output.Error.Description, want) ||
			strings.Contains(r.stdout+r.stderr, "hunter2") {
			t.Errorf("%s: %s", arguments, r.stdout)
		}
	}
	w.run("trellis plugin history redact").succeeds("Current: version 1")
	b.expect(order, maskedOrder)
}

func TestWrongUseIsRefusedWithoutConnecting(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.env = append(w.env, "NATS_URL=nats://127.0.0.1:0")
	for arguments, want := range map[string]string{
		"deploy":                                "a name is required",
		"deploy redact.wasm":                    "a name is required",
		"deploy a b c":                          `unexpected argument "c"`,
		"deploy --driver json a redact.wasm":    "either a module or --driver",
		"deploy --config '{\"a\":' a":           "--config: invalid JSON",
		"deploy --grants clocks a":              `unknown member "clocks"`,
		"deploy --unset nothing a":              `no option "nothing"`,
		"deploy --except x --unset except a":    "except is also set",
		"deploy --shadow 0s a":                  "must be positive",
		"deploy --max-failures 1% a":            "needs --shadow",
		"deploy --shadow 1s --max-failures 5 a": "not a percentage",
		"rollback":                              "name of one transform",
		"push redact.wasm":                      "a file and a reference",
	} {
		r := w.run("trellis plugin " + arguments)
		r.expect(2, r.stderr, []string{want})
	}
}

func TestServerWithoutTheBlockRefuses(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.startConfigured(accounts)
	w.run(deployRedact + "redact redact.wasm").fails("deployments")
}

// publishUntilDone publishes the payloads in turn until the test ends.
func (b *broker) publishUntilDone(payloads ...string) {
	ctx, cancel := context.WithCancel(b.t.Context())
	var publisher sync.WaitGroup
	publisher.Go(func() {
		ticker := time.NewTicker(5 * time.Millisecond)
		defer ticker.Stop()
		for {
			for _, payload := range payloads {
				_ = b.conn.Publish("orders.new", []byte(payload)) // a shadow run without messages fails the test
			}
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
		}
	})
	b.t.Cleanup(func() {
		cancel()
		publisher.Wait()
	})
}

// shadow runs a command with --shadow. On a busy machine a short run may see no message, so it repeats a longer one.
func (w *workspace) shadow(command string, sawEnough func(result) bool) result {
	w.t.Helper()
	for duration := 200 * time.Millisecond; duration < server.Patience; duration *= 2 {
		if r := w.run(command + " --shadow " + duration.String()); sawEnough(r) {
			return r
		}
		w.run("trellis plugin rollback --to 1 orders")
	}
	w.t.Fatalf("%s: the shadow run saw no failing message", command)
	return result{}
}

func TestShadowPrintsItsReportAndAppliesTheThreshold(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	b := w.startBroker(`rollback_window: "0s"`)
	b.conn.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // the second version rejects messages
	if err := b.orders.Unsubscribe(); err != nil {
		t.Fatal(err)
	}
	w.run(deployRedact + "orders redact.wasm").succeeds()
	b.publishUntilDone("deadly", order)

	const upgrade = `trellis plugin deploy --config '{"version": 2}' orders stamp.wasm`
	refused := w.shadow(upgrade, func(r result) bool { return r.code != 0 }).fails("failed on", "trapped")
	refused.expect(1, refused.stdout, []string{"Shadow run: ", "Cost per message", "Example, failed", "deadly"})
	w.run("trellis plugin history orders").succeeds("Current: version 1")

	var accepted api.Result
	w.shadow(upgrade+" --json --max-failures 100%", func(r result) bool {
		var output struct{ Shadow observe.ShadowReport }
		r.succeeds().decode(&output)
		return output.Shadow.Failed > 0
	}).decode(&accepted)
	if accepted.Current.Digest != w.digest("stamp.wasm") {
		t.Errorf("deployed %+v", accepted.Current)
	}
}

var fence = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```")

// blocks returns the fenced blocks of one language below a heading, up to the next heading of that level.
func blocks(t *testing.T, page, heading, language string) []string {
	t.Helper()
	_, section, _ := strings.Cut(readSource(t, page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var found []string
	for _, match := range fence.FindAllStringSubmatch(section, -1) {
		if match[1] == language {
			found = append(found, match[2])
		}
	}
	if len(found) == 0 {
		t.Fatalf("%s has no %s block under %q", page, language, heading)
	}
	return found
}

func TestGuideDeploysWithOneCommand(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.write("redact.wasm", readSource(t, redactModule))
	const page = "docs/guides/transforms/deploy.md"
	_, typed, _ := strings.Cut(blocks(t, page, "Allowing deployments", "console")[0], "<<'END'")
	typed, _, _ = strings.Cut(typed, "\n> END")
	s := server.Start(t, server.Options{Config: strings.ReplaceAll(typed, "\n> ", "\n")})
	w.env = append(w.env, "NATS_URL="+s.URL("ci:deploy"))
	deploy, _, _ := strings.Cut(blocks(t, page, "Commands", "sh")[0], "\n")
	w.run(deploy).succeeds("Deployed ")
	w.run("trellis plugin remove -s " + s.URL("app:secret") + " redact").fails("ermission")

	nc := natsgo.Connect(t, s.URL("app:secret"))
	orders := natsgo.Subscribe(t, nc, "orders.>")
	natsgo.Publish(t, nc, "orders.new", order)
	natsgo.Expect(t, orders, "orders.new", maskedOrder)
}
