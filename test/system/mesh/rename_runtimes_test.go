//go:build integration

package mesh

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/plugins/deployments/api"
	deploy "github.com/trellismq/trellis/plugins/deployments/client"
	rules "github.com/trellismq/trellis/plugins/transforms/rule"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/poll"
)

// The mappings of a system as a transform in each runtime.

const (
	tenantModule = "../../../examples/guests/tenant/c/tenant.wasm"
	tableModule  = "../../../wasm/testdata/table.wasm"
)

// tenantRule is what tenantModule does.
var tenantRule = rule{"x.>", `"ACME.x.>"`, func(name string) string { return "ACME." + name }}

// selection returns the options, as JSON members, with which a transform sees the subjects that a system maps.
func selection(s *system) string {
	var sources []string
	for _, m := range s.mappings {
		sources = append(sources, fmt.Sprintf("%q", m.source))
	}
	return `"on": "publish", "emit": ">", "subjects": [` + strings.Join(sources, ", ") + "]"
}

// renameTable formats each subject with the one that the system maps it to. A weighted mapping yields w.a.
func renameTable(s *system, format string) string {
	var entries []string
	for _, name := range onceSubjects {
		entries = append(entries, fmt.Sprintf(format, name, strings.Replace(s.mapped(name), "w.any", "w.a", 1)))
	}
	return strings.Join(entries, ", ")
}

// byReload adds a transform to the configuration. runtime returns the options that name its driver and settings.
func byReload(runtime func(*testing.T, *system) string) installer {
	return func(w *onceWorld, s *system) {
		config := fmt.Sprintf("transforms: [{name: rename, accounts: A, %s, %s}]\n", selection(s), runtime(w.t, s))
		for _, h := range w.hosts[s] {
			h.Settings.Config += config
			h.Reload()
		}
	}
}

func byDeployment(w *onceWorld, s *system) {
	path, config := moduleFor(s)
	deployModule(w.t, w.hosts[s][0].clients[linked], path, selection(s)+`, "config": `+config)
}

// deployModule deploys the transform "rename" as soon as the servers are ready. options are JSON members.
func deployModule(t *testing.T, nc *nats.Conn, path, options string) {
	t.Helper()
	request := api.DeployRequest{Name: "rename", Kind: api.WASM}
	if err := json.Unmarshal([]byte("{"+options+"}"), &request.Options); err != nil {
		t.Fatal(err)
	}
	module := must(os.ReadFile(path))(t)
	poll.Until(t, func() error {
		result, err := deploy.New(nc).Deploy(t.Context(), request, module)
		if err == nil && len(result.Offline) > 0 {
			return fmt.Errorf("%v are offline", result.Offline)
		}
		return err
	})
}

// moduleFor returns a module and its settings. Only the results of the first are cached by subject.
func moduleFor(s *system) (path, config string) {
	if s.mappings[0].source == tenantRule.source {
		return tenantModule, `{"tenant": "acme"}`
	}
	return tableModule, fmt.Sprintf(`{"table": %q}`, renameTable(s, "%s=%s"))
}

func asDriver(_ *testing.T, s *system) string {
	return "driver: mapping, config {" + s.mappingsBlock() + "}"
}

func asModule(_ *testing.T, s *system) string {
	path, config := moduleFor(s)
	return fmt.Sprintf("wasm: %q, config: %s", path, config)
}

func asScript(t *testing.T, s *system) string {
	table := strings.Replace(renameTable(s, "%q: %q"), `"w.a"`, `Math.random() < 0.5 ? "w.a" : "w.b"`, 1)
	return scriptOption(t, "export default (m) => ({subject: {"+table+"}[m.subject]})")
}

// scriptOption writes a script, and returns the option that names it.
func scriptOption(t *testing.T, source string) string {
	path := filepath.Join(t.TempDir(), "main.js")
	if err := os.WriteFile(path, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("script: %q", path)
}

func asProcess(t *testing.T, s *system) string {
	return fmt.Sprintf(`process: %q, timeout: "30s", config {table: '{%s}'}`,
		must(os.Executable())(t), renameTable(s, "%q: %q"))
}

// servedDriver returns the driver that the test binary serves as a plugin, by its last argument.
func servedDriver() transform.Driver {
	switch os.Args[len(os.Args)-1] {
	case "rule":
		return rules.Driver{}
	case "mapping":
		return mapping.Driver{}
	}
	return tableDriver{}
}

// tableDriver looks up the subject of every message in a table. The test binary serves it as a plugin.
type tableDriver map[string]string

var (
	tableOption  = option.Text("table").Required().Doc("The new subjects by the old ones, as JSON.")
	tableOptions = option.NewTable(tableOption)
)

func (tableDriver) Describe() transform.Description {
	return transform.Description{
		Name: "table", Summary: "renames by a table", Hooks: transform.OnPublish, Options: tableOptions,
		Reads: transform.Subject, Writes: transform.Subject,
	}
}

func (tableDriver) Open(_ context.Context, s *option.Settings, _ host.Host) (transform.Transformer, error) {
	var table tableDriver
	err := json.Unmarshal([]byte(tableOption.Get(s)), &table)
	return table, err
}

func (d tableDriver) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		answer.Alter(transform.Subject, &transform.Message{Subject: []byte(d[string(m.Subject)])})
	}
	return nil
}

func (tableDriver) Close(context.Context) error { return nil }
