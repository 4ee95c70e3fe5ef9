//go:build integration

package scripts

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestRecipeForAllSubjectsGivesNoWarning(t *testing.T) {
	t.Parallel()
	recipe := block(t, "docs/reference/pipeline.md", `subjects: ">"`)
	dir := folder(t, "main.ts", `export default () => ({ text: "x" })`,
		"a.conf", "transforms: [{ name: a, script: main.ts, on: publish, "+recipe+" }]")
	out, err := trellis(t, dir, "-t", "-c", "a.conf")
	if err != nil || strings.Contains(out, "covers protocol subjects") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestCommandsNameTheNextStep(t *testing.T) {
	t.Parallel()
	dir := folder(t, "door.ts", `export default (a, ctx) => a.user === "ann" ? { user: a.user } : ctx.reject("no")`,
		"cases.json", `{"cases": [{"name": "ann", "attempt": {"user": "ann"}, "outcome": "accept"},
			{"name": "bob", "attempt": {"user": "bob"}, "outcome": "reject"}]}`)
	for _, step := range [][2]string{
		{"test door.ts", "trellis plugin test --cases cases.json door.ts"},
		{"test --cases cases.json door.ts", "conforms to its contract"},
		{"build door.ts", "name the folder of a project"},
		{"new transform --lang assemblyscript geo", "cd geo && npm install && trellis plugin build"},
		{"new transform --lang typescript mask", "cd mask && trellis plugin build"},
		{"test mask/mask.ts", "conforms to its contract"},
	} {
		if out, _ := trellis(t, dir, strings.Fields("plugin "+step[0])...); !strings.Contains(out, step[1]) {
			t.Errorf("%s: want %q in:\n%s", step[0], step[1], out)
		}
	}
}

func TestTenantSeesTheTimeOfItsTransform(t *testing.T) {
	t.Parallel()
	dir := folder(t, "main.ts", `export default (m, ctx) => ctx.reject("no")`)
	s := start(t, server.Options{Dir: dir, Config: `jetstream { store_dir: state }
		accounts { APP { users: [{ user: ci, password: pw }] } }, deployments { accounts: [APP] }`})
	run := func(command string) string {
		out, err := trellis(t, dir, strings.Fields(fmt.Sprintf(command, "--server "+s.URL("ci:pw")))...)
		if err != nil {
			t.Fatal(out, err)
		}
		return out
	}
	run("plugin deploy %s --on publish --subjects orders.> --on-drop ack main main.ts")
	expectRejection(t, natsgo.Connect(t, s.URL("ci:pw")), "", "rejected by APP/main: no")
	if out := run("plugin status %s"); !regexp.MustCompile(`TIME\n.* [0-9.]+[nµm]?s\n`).MatchString(out) {
		t.Errorf("the status has no time:\n%s", out)
	}
}

func TestDocumentedCounterBansAClientThatLogsInTooOften(t *testing.T) {
	t.Parallel()
	ban := strings.ReplaceAll(block(t, "docs/plugins/auth.md", "ctx.increment("), "60_000", "3600_000")
	const config = `authorization { timeout: 60 }, auth: [{ script: door.ts, grants: { counters: true }, %s }]`
	dir := folder(t, "door.ts", "export default (attempt, ctx) => { const { user } = attempt;"+ban+"return { user } }",
		"cached.conf", fmt.Sprintf(config, `cache: "1m"`))
	s := start(t, server.Options{Dir: dir, Config: fmt.Sprintf(config, `limits { timeout: "1m" }`)})
	var accepted atomic.Int32
	var logins sync.WaitGroup
	for range 30 {
		logins.Go(func() {
			nc, err := nats.Connect(s.URL("ann:a"), nats.Timeout(server.Patience))
			if err == nil {
				accepted.Add(1)
				nc.Close()
			}
		})
	}
	logins.Wait()
	if n := accepted.Load(); n != 10 {
		t.Errorf("%d logins are accepted", n)
	}
	natsgo.Connect(t, s.URL("bob:b"))
	if out, err := trellis(t, dir, "-t", "-c", "cached.conf"); err == nil || !strings.Contains(out, "remove cache") {
		t.Errorf("with a cache: %v\n%s", err, out)
	}
}
