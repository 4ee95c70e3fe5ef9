//go:build integration

package deployments

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// store runs a store command on a stopped server.
func (p *process) store(command string, args ...string) string {
	p.t.Helper()
	check(p.t, os.WriteFile(filepath.Join(p.options.Dir, "server.conf"), []byte(p.options.Config), 0o600))
	cmd := exec.Command(server.Binary(p.t), append([]string{"store", command, "-c", "server.conf"}, args...)...)
	cmd.Dir = p.options.Dir
	output, err := cmd.CombinedOutput()
	if err != nil {
		p.t.Fatalf("store %s: %v\n%s", command, err, output)
	}
	return string(output)
}

func TestSingleServerKeepsDeploymentsWithoutJetStream(t *testing.T) {
	t.Parallel()
	p := startSingle(t, "store_dir: js\n")
	if line := p.Reload(p.options.Config + block); line.Level != "INF" {
		t.Fatal(line.Raw)
	}
	p.options.Config += block
	p.as("app").deploy(stamp(1), module(t, "stamp"))
	configured := `transforms: [
  { name: m, driver: mapping, on: publish, subjects: a, config: { mappings: { a: a } } }
]`
	if line := p.Reload(p.options.Config + configured); line.Level != "INF" {
		t.Fatal(line.Raw)
	}
	expectVersion(t, "1", p)
	p.Kill()
	p.start()
	expectVersion(t, "1", p)

	t.Log("the implicit store stays open beside a new default store")
	p.Stop()
	p.options.Config += "storage { main { driver: file, dir: main } }\n"
	p.start()
	expectVersion(t, "1", p)
	p.Stop()
	p.store("migrate", "--from", "default", "--to", "main")
	p.start()
	expectVersion(t, "1", p)
}

func TestSealedStoreHidesDeploymentsAndItsBackupFoundsACluster(t *testing.T) {
	t.Parallel()
	const sealed = "jetstream { store_dir: js, key: 0123456789abcdef0123456789abcdef }\n"
	p := startSingle(t, sealed+block)
	p.as("app").deploy(stamp(987654321), module(t, "stamp"))
	p.Stop()
	check(t, filepath.WalkDir(p.Path("js"), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, []byte("987654321")) || bytes.Contains(data, []byte("trellis_transform")) {
			t.Errorf("%s holds the config or the module in plain text", path)
		}
		return err
	}))
	p.start()
	expectVersion(t, "987654321", p)
	p.Stop()
	p.store("backup", "--store", "default", "--out", "all.backup")

	all := newCluster(t, 3, sealed+block)
	all[1].store("restore", "--store", "default", "--from", p.Path("all.backup"))
	start(all...)
	expectVersion(t, "987654321", all[1])
	for _, member := range all {
		app := member.as("app")
		poll.Until(t, func() error {
			if version := app.version("orders.probe"); version != "987654321" {
				return fmt.Errorf("%s runs version %q", member.name, version)
			}
			return nil
		})
	}
}

func TestUnusedModulesAreDeleted(t *testing.T) {
	t.Parallel()
	p := startSingle(t, "http: \"127.0.0.1:-1\"\n"+jetStream+block)
	app, wasm := p.as("app"), module(t, "stamp")
	for version := 1; version <= 7; version++ {
		app.deploy(stamp(version), padded(wasm, version))
	}
	_, err := app.Deploy(t.Context(), with(stamp(8), `"config": {}`), padded(wasm, 8))
	expectError(t, err, api.Invalid, "version")
	poll.Until(t, func() error {
		for line := range strings.Lines(web.Of(p.Server, t).Get("/metrics").Body) {
			counts := strings.HasPrefix(line, "gnatsd_storez_logs{") && strings.Contains(line, `store="default"`)
			if counts && strings.HasSuffix(line, " 5\n") {
				return nil
			}
		}
		return fmt.Errorf("the store does not have 5 logs")
	})
	_, err = app.Rollback(t.Context(), api.Request{Name: "stamp", To: 2})
	expectError(t, err, api.NotFound, "no longer stored")
	_, err = app.Rollback(t.Context(), api.Request{Name: "stamp", To: 3})
	check(t, err)
	expectVersion(t, "3", p)
}

func TestTransformThatCannotBeLoadedRejectsItsMessages(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	p.as("app").deploy(with(stamp(1), `"config": null`), module(t, "hostile"))
	p.Stop()
	const tooSmall = "deployments { accounts: APP, max_limits { memory: 64KB } }"
	p.options.Config = strings.Replace(p.options.Config, block, tooSmall, 1)
	p.start()
	p.WaitForAt("ERR", "A deployed transform cannot be loaded")
	app := p.as("app")
	if m := app.pass("orders.new", "x"); !strings.Contains(m.Header.Get("Description"), "plugin is not running") {
		t.Errorf("got %v", m.Header)
	}
	_, err := app.Remove(t.Context(), api.Request{Name: "stamp"})
	check(t, err)
	expectVersion(t, "", p)
}
