//go:build integration

package deployments

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestTenantsSeeOnlyTheirOwnMessagesAndTransforms(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	app, other := p.as("app"), p.as("other")
	sys := p.as("sys")
	audit, foreign := p.as("sys").subscribe(api.EventPrefix+">"), other.subscribe(api.EventPrefix+">")
	app.deploy(stamp(1), module(t, "stamp"))
	other.deploy(stamp(2), module(t, "stamp"))
	for name, want := range map[string]string{"app": "1", "other": "2", "guest": "", "sys": ""} {
		if got := p.as(name).version("orders.new"); got != want {
			t.Errorf("%s gets version %q, want %q", name, got, want)
		}
	}
	for u, want := range map[*user]int{app: 1, sys: 2} {
		if found, err := u.List(t.Context(), api.Request{}); err != nil || len(found) != want {
			t.Errorf("the list is %+v, %v; want %d entries", found, err, want)
		}
	}
	_, err := sys.Remove(t.Context(), api.Request{Name: "stamp", Owner: "APP"})
	check(t, err)
	if app.version("orders.new") != "" || other.version("orders.new") != "2" {
		t.Error("the removal has not reached exactly one tenant")
	}
	for _, want := range []string{`"user":"app"`, `"user":"other"`, `"user":"sys"`} {
		if m, err := audit.NextMsg(server.Patience); err != nil || !strings.Contains(string(m.Data), want) {
			t.Fatalf("got the event %v, %v; want %s", m, err, want)
		}
	}
	if m, err := foreign.NextMsg(server.Patience); err != nil || !strings.Contains(string(m.Data), `"owner":"OTHER"`) {
		t.Errorf("a tenant gets the event %v, %v", m, err)
	}
}

func TestDeployedTransformsSkipProtocolSubjectsUnlessNamed(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	app := p.as("app")
	app.deploy(with(stamp(1), `"subjects": [">", "$KV.named.>", "$SYS.>"]`), module(t, "stamp"))
	for subject, want := range map[string]string{
		"orders.new": "1", "_private": "1", "$KV.named.key": "1",
		"$KV.other.key": "", "_INBOX.a": "", "$JS.x": "", api.Prefix + "X": "",
	} {
		if got := app.version(subject); got != want {
			t.Errorf("%s gets version %q, want %q", subject, got, want)
		}
	}
}

func TestTenantCannotGetAroundTheOperatorsTransforms(t *testing.T) {
	t.Parallel()
	redact, err := filepath.Abs(filepath.Join("..", "..", "..", "examples", "guests", "redact", "redact.wasm"))
	check(t, err)
	p := startSingle(t, jetStream+fmt.Sprintf(`
deployments { accounts: [APP], rollback_window: 0s }
transforms: [
  { name: redact, wasm: %q, on: publish, subjects: "orders.>", config: { members: [card] } }
  { name: out, driver: rule, on: deliver, subjects: "files.>", config: { rules: [ { payload: '"hidden"' } ] } }
]`, redact))
	app := p.as("app")
	const secret = `{"card":"4111"}`
	expect := func(subject, wantSubject, want string) {
		t.Helper()
		m := app.pass(subject, secret)
		got := string(m.Data) + m.Header.Get("Description")
		if strings.Contains(got, "4111") || !strings.Contains(got, want) || !strings.HasPrefix(m.Subject, wantSubject) {
			t.Errorf("%s becomes %s on %s, want %s on %s", subject, got, m.Subject, want, wantSubject)
		}
	}
	app.deploy(with(mapping("into", "raw", "orders.raw"), `"order": 1000`), nil)
	expect("raw", "orders.raw", "***")
	app.deploy(with(mapping("within", "orders.a", "orders.b"), `"order": -1000`), nil)
	expect("orders.a", "orders.b", "***")
	app.deploy(with(mapping("away", "orders.c", "plain"), `"order": -1000`), nil)
	expect("orders.c", "_INBOX", "invalid subject")
	app.deploy(with(mapping("early", "files.a", "plain"), `"on": "deliver", "order": -1000`), nil)
	expect("files.a", "plain", "hidden")

	for _, request := range []api.DeployRequest{
		with(mapping("copy", "orders.d", "orders.d"), `"rejects_to": "plain"`),
		with(mapping("copy", "plain", "plain"), `"rejects_to": "orders.e"`),
	} {
		_, err := app.Deploy(t.Context(), request, nil)
		expectError(t, err, api.Forbidden, "operator's transform redact")
	}

	stream := []byte(`{"name":"S","subjects":["orders.s"]}`)
	_, err = app.conn.Request("$JS.API.STREAM.CREATE.S", stream, server.Patience)
	check(t, err)
	app.deploy(api.DeployRequest{Name: "undo", Kind: api.Driver, Driver: "rule", Options: options(
		`"on": "ingest", "subjects": "orders.s", "config": {"rules": [{"payload": "'forged'"}]}`)}, nil)
	m, err := app.conn.Request("orders.s", []byte(secret), server.Patience)
	if err != nil || !strings.Contains(string(m.Data), "invalid result") {
		t.Errorf("the stream answers %v, %v", m, err)
	}
}

func TestEndlessLoopIsThrottledWhileOtherTenantsGoOn(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+"deployments { accounts: [APP, OTHER], max_cpu: 1, rollback_window: 0s }")
	app, other := p.as("app"), p.as("other")
	app.deploy(with(stamp(1), `"config": null`), module(t, "hostile"))
	other.deploy(stamp(2), module(t, "stamp"))
	looping := p.as("app")
	for range 2000 { // at this quota, they take many minutes
		check(t, looping.conn.Publish("orders.new", []byte("l")))
	}
	p.WaitFor("are throttled account=APP")
	for range 3 {
		if got := other.version("orders.new"); got != "2" {
			t.Fatalf("the other tenant gets version %q", got)
		}
	}
	_, err := app.Remove(t.Context(), api.Request{Name: "stamp"})
	check(t, err)
	expectVersion(t, "", p)
	p.Kill() // the looping connection is still paying its debt
}

func TestDeliveriesWaitBeyondTheQuota(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+"deployments { accounts: APP, max_cpu: 1, rollback_window: 0s }")
	app := p.as("app")
	app.deploy(api.DeployRequest{Name: "slow", Kind: api.Driver, Driver: "rule", Options: options(
		`"on": "deliver", "subjects": "big",
			"config": {"rules": [{"when": "size(json) > 0", "payload": "'seen'"}]}`)}, nil)
	sub := app.subscribe("big")
	payload := []byte("[" + strings.Repeat("1,", 10_000) + "1]")
	for !strings.Contains(p.Stderr(), "are throttled account=APP") {
		check(t, app.conn.Publish("big", payload))
		if m := next(t, sub); string(m.Data) != "seen" {
			t.Fatalf("got %.20q", m.Data)
		}
	}
}
