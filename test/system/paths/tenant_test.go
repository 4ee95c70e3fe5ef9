//go:build integration

package paths

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/wasm/script/bundler"
)

// tenant deploys transforms for its account.
type tenant struct {
	*client.Client
	t *testing.T
}

func tenantOn(t *testing.T, s *testcluster.Server, user string) tenant {
	return tenant{client.New(s.Connect(nats.UserInfo(user, password))), t}
}

func (d tenant) tryDeploy(request api.DeployRequest, options string, module []byte) (*api.Result, error) {
	d.t.Helper()
	if err := json.Unmarshal([]byte("{"+options+"}"), &request.Options); err != nil {
		d.t.Fatal(err)
	}
	return d.Deploy(d.t.Context(), request, module)
}

func (d tenant) tryRule(name, options, rule string) (*api.Result, error) {
	options = fmt.Sprintf(`%s, "config": {"rules": [%s]}`, options, rule)
	return d.tryDeploy(api.DeployRequest{Name: name, Kind: api.Driver, Driver: "rule"}, options, nil)
}

func (d tenant) deployRule(name, options, rule string) {
	d.t.Helper()
	must(d.tryRule(name, options, rule))(d.t)
}

// askScript turns a message on "ask.SUBJECT" into a request on SUBJECT. It rejects the message with the outcome.
const askScript = `export default (m, ctx) => {
	try {
		return ctx.reject("response: " + ctx.ask(m.subject.slice(4), m.text()).text());
	} catch (e) {
		return ctx.reject("failure: " + e.message);
	}
}`

func scriptOf(t *testing.T, source string) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), "main.js")
	if err := os.WriteFile(path, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	return must(bundler.Build(path))(t)
}

func (d tenant) deployAsker() {
	d.t.Helper()
	const options = `"on": "publish", "subjects": "ask.>", "timeout": "30s", "grants": {"ask": [">"]}`
	must(d.tryDeploy(api.DeployRequest{Name: "ask", Kind: api.Script}, options, scriptOf(d.t, askScript)))(d.t)
}
