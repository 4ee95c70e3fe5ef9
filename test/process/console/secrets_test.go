//go:build integration

package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/wasm"
)

const (
	secret      = "4242-open-sesame"
	deployments = `deployments { accounts: [SHOP], rollback_window: "0s" }` + "\n"
)

// expectNowhere searches the log, monitoring and some responses for the secret.
func (s *site) expectNowhere(responses ...any) {
	s.t.Helper()
	encoded, err := json.Marshal(responses)
	must(s.t, err)
	texts := []string{string(encoded), fmt.Sprint(s.Log())}
	monitoring := s.browser()
	monitoring.api = s.web.URL()
	for _, path := range []string{
		"/pluginz", "/transformz", "/healthz", "/metrics", "/streamz", "/jsz?streams=1&consumers=1&config=1",
	} {
		texts = append(texts, string(monitoring.get("%s", path).ok().body))
	}
	for _, text := range texts {
		if before, _, found := strings.Cut(text, secret); found {
			s.t.Errorf("the secret follows %q", before[max(len(before)-300, 0):])
		}
	}
}

// secretModule cuts a payload off at "#" if its secret setting mode is "picky", and traps otherwise.
func secretModule(t *testing.T, version string) []byte {
	module, err := os.ReadFile("../../../wasm/testdata/trapping.wasm")
	must(t, err)
	var manifest artefact.Manifest
	must(t, json.Unmarshal(fmt.Appendf(nil, `{"version": %q, "transform": {
		"name": "trapping", "hooks": ["publish"], "reads": ["payload"], "writes": ["payload"], "options": [
			{"name": "mode", "type": "string", "secret": true}, {"name": "note", "type": "string"},
			{"name": "wait", "type": "duration", "secret": true},
			{"name": "peers", "type": "list of blocks", "fields": [
				{"name": "name", "type": "string"}, {"name": "key", "type": "string", "secret": true}
			]}
		]}}`, version), &manifest))
	module, err = wasm.WithManifest(module, manifest)
	must(t, err)
	return module
}

func TestSecretOptionsAreHiddenAndKept(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn+deployments)
	nc, ctx := s.client("app"), t.Context()
	deployer, named := client.New(nc), api.Request{Name: "cut"}
	events, err := nc.SubscribeSync("$SYS.EVENT.PLUGIN.>")
	must(t, err)
	output, err := nc.SubscribeSync("cut")
	must(t, err)
	var seen []any
	deploy := func(config string, module []byte) error {
		request := api.DeployRequest{Name: "cut", Options: api.Options{
			"on": json.RawMessage(`"publish"`), "subjects": json.RawMessage(`"cut"`),
		}}
		if config != "" {
			request.Options["config"] = json.RawMessage(config)
		}
		if module != nil {
			request.Kind = api.WASM
		}
		result, err := deployer.Deploy(ctx, request, module)
		seen = append(seen, result, fmt.Sprint(err))
		return err
	}
	expectRealValue := func() {
		t.Helper()
		must(t, nc.Publish("cut", []byte("kept#")))
		expectText(t, output, "kept")
		history, err := deployer.History(ctx, named)
		must(t, err)
		event, err := events.NextMsg(server.Patience)
		must(t, err)
		seen = append(seen, history, string(event.Data))
	}

	config := fmt.Sprintf(`{"mode": "picky", "note": "first", "peers": [{"name": "a", "KEY": %q}]}`, secret)
	must(t, deploy(config, secretModule(t, "1")))
	expectRealValue()
	history, err := deployer.History(ctx, named)
	must(t, err)
	shown := string(history.Current.Options["config"])
	equal(t, "config", shown, `{"mode":"[REDACTED]","note":"first","peers":[{"name":"a","KEY":"[REDACTED]"}]}`)

	must(t, deploy(strings.Replace(shown, "first", "second", 1), nil))
	expectRealValue()
	must(t, deploy("", secretModule(t, "2")))
	expectRealValue()
	result, err := deployer.Rollback(ctx, api.Request{Name: "cut", To: 1})
	must(t, err)
	expectRealValue()

	for config, want := range map[string]string{
		`"[REDACTED]"`: "leave it out",
		`{"peers": [{"name": "b", "key": "[REDACTED]"}]}`: "give the real one",
		fmt.Sprintf(`{"wait": %q}`, secret):               "wait",
	} {
		err := deploy(config, nil)
		equal(t, fmt.Sprint(err), err != nil && strings.Contains(err.Error(), want), true)
	}
	list, err := deployer.List(ctx, api.Request{})
	must(t, err)
	for _, user := range []string{"app", "admin"} {
		b := s.login(user)
		seen = append(seen, string(b.get("transform?name=cut&owner=SHOP").ok("[REDACTED]").body))
		seen = append(seen, string(b.get("transforms").ok().body))
	}
	removal, err := deployer.Remove(ctx, named)
	must(t, err)
	history, err = deployer.History(ctx, named)
	must(t, err)
	s.expectNowhere(seen, result, list, removal, history)
}

func TestLogAndMonitoringQuoteNoPayload(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/throw.js", []byte(`export default (m) => { throw new Error(m.text()) }`), 0o600))
	s := siteOf(t, server.Start(t, server.Options{Dir: dir, Config: accounts("") + loginOn + `
		http: "127.0.0.1:-1"
		transforms: [
			{name: cel, driver: rule, on: publish, subjects: cel, config: {rules: [{payload: 'json[json.card]'}]}}
			{name: moved, driver: rule, on: publish, subjects: moved, config: {rules: [{subject: 'json.card'}]}}
			{name: js, script: "throw.js", on: publish, subjects: js}
			{name: strict, driver: rule, on: ingest, subjects: "strict.>", config: {rules: [{reject: 'json.card'}]}}
		]`}))
	nc := s.client("app")
	b, admin := s.login("app"), s.login("admin")
	nc.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	payload := fmt.Sprintf(`{"card": %q}`, secret)
	for _, name := range []string{"cel", "moved", "js"} {
		must(t, nc.Publish(name, []byte(payload)))
		s.WaitFor("transform failed on a message transform=" + name)
		reasons := decode[page[struct{ Reason string }]](admin.eventually("quarantine?name="+name, `"total":1`))
		equal(t, reasons.Rows[0].Reason, strings.Contains(reasons.Rows[0].Reason, secret), true)
	}
	s.WaitFor("rule 1: payload: the expression has failed")
	s.WaitFor("script error at throw.js:1")

	addStream(t, nc, "S", `"subjects": ["s"]`)
	addStream(t, nc, "STRICT", `"subjects": ["strict.direct"],
		"sources": [{"name": "S", "subject_transforms": [{"src": "s", "dest": "strict.copy"}]}]`)
	addConsumer(t, nc, "S", "c", `"metadata": {"trellis.dead_letter": "strict.direct"}`)
	request(t, nc, "s", payload)
	pull(t, nc, "S.c", "+TERM")
	b.act("publish", object{"subject": "strict.direct", "stream": "STRICT", "payload": []byte(payload)}).
		is(http.StatusBadGateway, secret)
	for _, line := range []string{"Copying is paused", "Failed to publish dead letters", "Console action"} {
		equal(t, line, strings.Contains(s.WaitFor(line).Text, "rejected by strict"), true)
	}
	s.expectNowhere()
}
