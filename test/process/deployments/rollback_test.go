//go:build integration

package deployments

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/wasm/script/bundler"
)

func script(t *testing.T, body string) []byte {
	return scriptOf(t, "export default (m, ctx) => { const o = m.json(); "+body+" }")
}

func scriptOf(t *testing.T, source string) []byte {
	path := filepath.Join(t.TempDir(), "main.js")
	check(t, os.WriteFile(path, []byte(source), 0o600))
	code, err := bundler.Build(path)
	check(t, err)
	return code
}

// expectOutcome makes a fresh version fail on a payload, and checks the event that follows.
func expectOutcome(t *testing.T, p *process, name, payload string, action api.Action, reason string) {
	t.Helper()
	app := p.as("app")
	events := p.as("app").subscribe(api.EventPrefix + "*." + name)
	for range 10 {
		app.pass("orders."+name, payload)
	}
	for {
		m, err := events.NextMsg(server.Patience)
		check(t, err)
		if m.Subject == api.EventSubject(api.Deploy, name) {
			continue
		}
		if m.Subject != api.EventSubject(action, name) || !strings.Contains(string(m.Data), reason) {
			t.Errorf("got %s: %s", m.Subject, m.Data)
		}
		return
	}
}

func TestRollbackNeedsFailuresThatNoPublisherHasChosen(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const (
		good, crafted = `{"card":"4111","ssn":"123"}`, `{"ssn":1}`
		mask          = `return { json: { ...o, card: "*" } }`
		stricter      = `return { json: { card: "*", ssn: o.ssn.slice(-1) } }`
		optional      = `return { json: { card: "*", ssn: o.ssn?.slice(-1) } }`
		lax, strict   = `{"card":"*","ssn":"123"}`, `{"card":"*","ssn":"3"}`
	)
	p := startSingle(t, jetStream+block)
	app := p.as("app")
	for name, c := range map[string]struct {
		previous, earlier, fresh string
		action                   api.Action
		reason, want             string
	}{
		"unused":    {mask, "", stricter, api.Failing, "may have chosen", strict},
		"used":      {mask, good, stricter, api.Failing, "before its deployment", strict},
		"prepared":  {mask, crafted, optional, api.Failing, "may have chosen", strict},
		"throws":    {mask, "", `throw new Error("bug")`, api.AutoRollback, "", lax},
		"validator": {"", "", `throw new Error("bug")`, api.AutoRollback, "", good},
		"denied":    {"", "", `ctx.kv("prices").get("tea")`, api.AutoRollback, "", good},
		"misspelt":  {mask, good, `return { text: o.crad.slice(1) }`, api.AutoRollback, "", lax},
	} {
		request := api.DeployRequest{
			Name: name, Kind: api.Script, Options: options(`"on": "publish", "subjects": "orders.%s"`, name),
		}
		app.deploy(request, script(t, c.previous))
		if c.earlier != "" {
			app.pass("orders."+name, c.earlier)
		}
		app.deploy(request, script(t, c.fresh))
		expectOutcome(t, p, name, crafted, c.action, c.reason)
		if got := app.pass("orders."+name, good).Data; string(got) != c.want {
			t.Errorf("%s: the order arrives as %s", name, got)
		}
	}
}

func TestModuleIsRolledBackOnlyIfItsTrapDependsOnNoMessage(t *testing.T) {
	t.Parallel()
	for mode, action := range map[string]api.Action{"always": api.AutoRollback, "picky": api.Failing} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			p := startSingle(t, jetStream+block)
			app := p.as("app")
			app.deploy(stamp(1), module(t, "stamp"))
			app.deploy(with(stamp(2), `"config": {"mode": "`+mode+`"}`), module(t, "trapping"))
			expectOutcome(t, p, "stamp", "hello", action, "")
		})
	}
}
