//go:build integration

package plugins

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// progressLine is what a command prints when it is slow, as on a busy machine.
var progressLine = regexp.MustCompile(`(?m)^.*\.\.\. \(\w+s\)\n`)

// command runs a command of the program in a folder and returns what it prints, apart from its progress.
func command(t *testing.T, dir string, args ...string) (output string, ok bool) {
	t.Helper()
	cmd := exec.Command(server.Binary(t), args...)
	cmd.Dir = dir
	text, err := cmd.CombinedOutput()
	return progressLine.ReplaceAllString(string(text), ""), err == nil
}

// script is a plugin behind a file that can be replaced by another version of it.
func script(t *testing.T, dir, which string) {
	t.Helper()
	path := filepath.Join(dir, "plugin")
	// A process that is forked now would inherit the open file, and executing it would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path+".new", []byte("#!/bin/sh\nexec "+program(t)+" "+which+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func TestPluginReload(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script(t, dir, "tenant")
	s := server.Start(t, server.Options{Dir: dir, Config: `
		admin_socket: "admin", http: "127.0.0.1:-1"
		accounts { SYS { users: [ { user: admin, password: admin-secret } ] }, A { users: [ { user: ann, password: ann-secret } ] } }
		system_account: SYS
		transforms: [ { name: prefix, process: "./plugin", config: { tenant: acme }, on: publish, subjects: "orders.>", emit: ">" } ]`})
	nc := natsgo.Connect(t, s.URL("ann:ann-secret"))
	all := natsgo.Subscribe(t, nc, ">")
	natsgo.Publish(t, nc, "orders.1", "a")
	natsgo.Expect(t, all, "ACME.orders.1", "a")

	for _, verb := range []string{"status", "list"} {
		if output, ok := command(t, dir, "plugin", verb, "-c", "server.conf"); !ok || !strings.Contains(output, "transform/prefix  process  running  0") {
			t.Errorf("%s prints\n%s", verb, output)
		}
	}
	script(t, dir, "reversed")
	for _, how := range [][]string{{"-c", "server.conf"}, {"--server", s.URL("admin:admin-secret")}} {
		if output, ok := command(t, dir, append(append([]string{"plugin", "reload"}, how...), "prefix")...); !ok || output != "" {
			t.Errorf("reload prints\n%s", output)
		}
		natsgo.Publish(t, nc, "orders.2", "b")
		natsgo.Expect(t, all, "emca.orders.2", "b")
	}

	// What does not start does not take over.
	script(t, dir, "nobody")
	if output, ok := command(t, dir, "plugin", "reload", "--socket", "admin", "transform/prefix"); ok || !strings.Contains(output, "there is no plugin nobody") {
		t.Errorf("reload prints\n%s", output)
	}
	natsgo.Publish(t, nc, "orders.3", "c")
	natsgo.Expect(t, all, "emca.orders.3", "c")
	if output, ok := command(t, dir, "plugin", "reload", "--socket", "admin", "other"); ok || !strings.Contains(output, "no such plugin, available: transform/prefix") {
		t.Errorf("reload prints\n%s", output)
	}

	var shown struct {
		Plugins []struct{ Name, State, SHA256 string }
	}
	address := strings.Fields(s.WaitFor("Starting http monitor on ").Text)
	page(t, "http://"+address[len(address)-1]+"/pluginz", &shown)
	if len(shown.Plugins) != 1 || shown.Plugins[0].State != "running" || len(shown.Plugins[0].SHA256) != 64 {
		t.Errorf("pluginz shows %+v", shown)
	}
	if info, err := os.Stat(filepath.Join(dir, "admin")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket is %v, %v", info.Mode(), err)
	}
	s.Stop()
	if output, ok := command(t, dir, "plugin", "list", "-c", "server.conf"); !ok || output != "transform  prefix  process ./plugin\n" {
		t.Errorf("without a server, list prints\n%s", output)
	}
	if _, err := os.Stat(filepath.Join(dir, "admin")); !os.IsNotExist(err) {
		t.Errorf("the socket outlives the server: %v", err)
	}
}

func page(t *testing.T, url string, document any) {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, document); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
}

// The settings of a plugin are checked with the configuration, with their place, if it has a manifest.
func TestSettingsOfPlugins(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script(t, dir, "tenant")
	configuration := func(tenant string) string {
		return fmt.Sprintf("transforms: [ { name: a, process: \"./plugin\", on: publish, subjects: a\n  config: { %s } } ]", tenant)
	}
	check := func(text string) (string, bool) {
		write(t, dir, "c.conf", text)
		return command(t, dir, "-t", "-c", "c.conf")
	}
	if output, ok := check(configuration("tenat: a")); !ok || !strings.Contains(output, "c.conf:1:14: the settings of ./plugin were not checked: it has no manifest") {
		t.Errorf("without a manifest\n%s", output)
	}
	manifest, err := exec.Command(server.Binary(t), "plugin", "serve", "transform/mapping", "manifest").Output()
	if err != nil {
		t.Fatal(err)
	}
	write(t, dir, "plugin.manifest.json", strings.ReplaceAll(string(manifest), "mappings", "tenant"))
	if output, ok := check(configuration("tenat: a")); ok || !strings.Contains(output, `c.conf:2:13: unknown field "tenat"`) {
		t.Errorf("with a wrong field\n%s", output)
	}
	if output, ok := check(configuration("tenant: a")); !ok {
		t.Errorf("with the right one\n%s", output)
	}
}

func TestPluginReloadWithAllReachesEveryServer(t *testing.T) {
	t.Parallel()
	var dirs, configs []string
	for range 3 {
		dir := t.TempDir()
		script(t, dir, "tenant")
		dirs = append(dirs, dir)
		configs = append(configs, fmt.Sprintf(`transforms: [ { name: prefix, process: %q, config: { tenant: acme },
			on: publish, subjects: "orders.>", emit: ">" } ]`, filepath.Join(dir, "plugin")))
	}
	servers := startObserved(t, configs...)
	expectPrefixes := func(want ...string) {
		t.Helper()
		for i, s := range servers {
			nc := natsgo.Connect(t, s.URL("app:app"))
			subject := fmt.Sprint("orders.", i)
			sub := natsgo.Subscribe(t, nc, "*."+subject)
			natsgo.Publish(t, nc, subject, "")
			natsgo.Expect(t, sub, want[i]+"."+subject, "")
		}
	}
	script(t, dirs[0], "nobody")
	script(t, dirs[1], "reversed")
	script(t, dirs[2], "reversed")
	output, ok := command(t, servers[1].Path(""), "plugin", "reload", "--all", "-c", "server.conf", "prefix")
	expectAll(t, output, `(?m)^n1 +failed: .*there is no plugin`, `(?m)^n2 +reloaded$`, `(?m)^n3 +reloaded$`, "1 of 3")
	if ok {
		t.Error("the command succeeds although a server has failed")
	}
	expectPrefixes("ACME", "emca", "emca")

	script(t, dirs[0], "reversed")
	if output, ok := as(t, servers[2], "admin", "reload", "--all", "prefix"); !ok {
		t.Errorf("reload prints\n%s", output)
	}
	expectPrefixes("emca", "emca", "emca")

	servers[0].Kill()
	until(t, func() (string, bool) {
		output, _ := as(t, servers[1], "admin", "status")
		return output, !strings.Contains(output, " n1 ")
	})
	output, ok = as(t, servers[1], "admin", "reload", "--all", "prefix")
	if ok || !strings.Contains(output, "n1      failed: not connected") {
		t.Errorf("without a configured peer, reload prints\n%s", output)
	}

	route := regexp.MustCompile(`Listening for route connections on (\S+)`)
	seed := route.FindStringSubmatch(servers[1].Stderr())[1]
	newcomer := server.Start(t, server.Options{Config: observedAccounts + configs[1] + fmt.Sprintf(`
		server_name: n4, cluster { name: C, listen: "127.0.0.1:-1", routes: ["nats://%s"] }`, seed)})
	until(t, func() (string, bool) { // only the others know of n1
		output, ok := as(t, newcomer, "admin", "reload", "--all", "prefix")
		return output, !ok && strings.Contains(output, "n1      failed: not connected")
	})
}
