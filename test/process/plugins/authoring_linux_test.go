//go:build integration

package plugins

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestTheServerNamesTheCodeThatRuns(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	install := func(which string) (digest string) {
		script(t, dir, which)
		content, err := os.ReadFile(filepath.Join(dir, "plugin"))
		must(t, err)
		return fmt.Sprintf("%x", sha256.Sum256(content))
	}
	first := install("tenant")
	s := server.Start(t, server.Options{Dir: dir, Config: `admin_socket: "admin", http: "127.0.0.1:-1"
		transforms: [ { name: prefix, process: "./plugin", config: { tenant: acme }, timeout: "1m"
			on: publish, subjects: "orders.>", emit: ">" } ]`})
	address := strings.Fields(s.WaitFor("Starting http monitor on ").Text)
	nc := natsgo.Connect(t, s.URL(""))
	all := natsgo.Subscribe(t, nc, ">")
	runs := func(digest, prefix, subject string) (pid int) {
		t.Helper()
		until(t, func() (string, bool) {
			var shown struct {
				Plugins []struct {
					SHA256 string
					PID    int
				}
			}
			page(t, "http://"+address[len(address)-1]+"/pluginz", &shown)
			text := fmt.Sprint(shown)
			if len(shown.Plugins) != 1 {
				return text, false
			}
			pid = shown.Plugins[0].PID
			return text, pid > 0 && shown.Plugins[0].SHA256 == digest
		})
		natsgo.Publish(t, nc, subject, "x")
		natsgo.Expect(t, all, prefix+subject, "x")
		return pid
	}
	reload := func(want string) {
		t.Helper()
		output, _ := command(t, dir, "config", "reload", "--socket", "admin")
		expectAll(t, output, want)
	}
	pid := runs(first, "ACME.", "orders.1")

	second := install("reversed")
	must(t, syscall.Kill(pid, syscall.SIGKILL))
	s.WaitFor("The plugin's file was replaced")
	runs(second, "emca.", "orders.2")

	install("tenant")
	reload("plugin transform/prefix: new code, sha256 " + second[:12] + " -> " + first[:12])
	runs(first, "ACME.", "orders.2")

	install("reversed")
	reload("plugin transform/prefix: new code, sha256 " + first[:12] + " -> " + second[:12])
	runs(second, "emca.", "orders.2")
	reload("No option has changed")
}

func TestAMissingPluginSaysWhereItWasLookedFor(t *testing.T) {
	t.Parallel()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	must(t, os.Mkdir(filepath.Join(dir, "etc"), 0o700))
	for runtime, file := range map[string]string{"wasm": "a.wasm", "script": "a.ts", "process": "./a"} {
		write(t, dir, "etc/"+file, "")
		write(t, dir, "etc/a.conf", fmt.Sprintf("transforms: [{name: a, %s: %q, on: publish, subjects: a}]", runtime, file))
		output, _ := command(t, dir, "config", "check", "etc/a.conf")
		expectAll(t, output, regexp.QuoteMeta("looked for "+filepath.Join(dir, file)),
			regexp.QuoteMeta(filepath.Join(dir, "etc", file))+`" for the file beside the configuration`)
	}
}

func TestPluginTestJudgesTheCurrentSource(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	module, err := os.ReadFile("../../../examples/guests/tenant/c/tenant.wasm")
	must(t, err)
	write(t, dir, "plugin.json", `{"artefact": "a.wasm", "build": ["cp", "source", "a.wasm"], "cases": "cases.json"}`)
	write(t, dir, "cases.json", `{"settings": {"tenant": "acme"},
		"cases": [{"name": "any", "message": {"subject": "a"}, "becomes": [{"subject": "ACME.a"}]}]}`)
	write(t, dir, "source", string(module))
	if output, ok := command(t, dir, "plugin", "test"); !ok {
		t.Fatalf("without an earlier build:\n%s", output)
	}
	must(t, os.Remove(filepath.Join(dir, "source")))
	for _, args := range [][]string{{"plugin", "test"}, {"plugin", "test", "--replay", "ORDERS"}} {
		output, ok := command(t, dir, args...)
		if ok {
			t.Errorf("%q passes on the earlier build", args)
		}
		expectAll(t, output, "nothing was tested")
	}
}
