//go:build integration

package deploy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

const (
	readme      = "README.md"
	storagePage = "docs/guides/storage/moving.md"
	pluginsPage = "docs/plugins/README.md"
)

// bootWithPackage starts a machine with the deb package installed. It has no checkout, no Go module cache and no
// network, so a page that needs one of them fails.
func bootWithPackage(t *testing.T) *machine {
	t.Helper()
	m := bootWithRelease(t)
	m.prelude += "; unset GOPATH GOMODCACHE; export GOPROXY=off"
	m.run("dpkg --install trellis_*.deb")
	for _, page := range []string{readme, storagePage, pluginsPage, installPage, handbook} {
		// The package turns links to source files into text, so only the code is the same.
		packaged := fencedCode.FindAllString(m.read("/usr/share/doc/trellis/"+page), -1)
		if !slices.Equal(packaged, fencedCode.FindAllString(readFile(t, page), -1)) {
			t.Errorf("the package has another version of %s", page)
		}
	}
	return m
}

var fencedCode = regexp.MustCompile("(?s)```.*?```")

// codeBlock returns the first fenced block of a section that contains the text.
func codeBlock(t *testing.T, page, heading, text string) string {
	t.Helper()
	for i, part := range strings.Split(section(t, page, heading), "```") {
		if _, block, _ := strings.Cut(part, "\n"); i%2 == 1 && strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("%s, section %q: no code block has %q", page, heading, text)
	return ""
}

// serve runs a script whose last command starts a server, and returns when that is ready. The function stops it.
func (m *machine) serve(script string) (stop func()) {
	m.t.Helper()
	m.write("/tmp/serve.sh", script)
	m.run(`: >/tmp/serve.log; setsid bash -e /tmp/serve.sh >/tmp/serve.log 2>&1 </dev/null & echo $! >/tmp/serve.pid
		until grep -q 'Server is ready' /tmp/serve.log; do kill -0 $! || { cat /tmp/serve.log; exit 1; }; sleep 0.1; done`)
	return func() {
		m.run(`group=$(cat /tmp/serve.pid); kill -- -$group; while pgrep -g $group >/dev/null; do sleep 0.1; done`)
	}
}

// followInOneShell runs the commands of a section in one shell, so that they can use its variables and jobs.
func (m *machine) followInOneShell(t *testing.T, page, heading string) {
	t.Helper()
	const separator = "--- next command ---\n"
	var commands []transcript
	script := "set -e\n"
	for _, s := range steps(section(t, page, heading)) {
		for _, c := range s.commands {
			commands = append(commands, c)
			script += fmt.Sprintf("printf %%s %s\n%s\n", quote(separator), c.script)
		}
	}
	outputs := strings.Split(m.run(script), separator)[1:]
	if len(commands) == 0 || len(outputs) != len(commands) {
		t.Fatalf("%s, section %q: %d commands gave %d outputs", page, heading, len(commands), len(outputs))
	}
	for i, c := range commands {
		if !matches(c.output, outputs[i]) {
			t.Errorf("%s:%d: %s\nprinted:\n%s\nthe page says:\n%s", page, c.line, c.script, outputs[i], c.output)
		}
	}
}

// expectLoginByPhrase checks the authenticator that "trellis plugin new auth" writes.
func (m *machine) expectLoginByPhrase(t *testing.T) *nats.Conn {
	t.Helper()
	if nc, err := nats.Connect(nats.DefaultURL, nats.SetCustomDialer(m), nats.UserInfo("ann", "barley")); err == nil {
		nc.Close()
		t.Error("a wrong password was accepted")
	}
	return natsgo.Connect(t, nats.DefaultURL, nats.SetCustomDialer(m), nats.UserInfo("ann", "open sesame"),
		nats.NoReconnect())
}

// expectTenantPrefix checks the transform that "trellis plugin new transform" writes.
func expectTenantPrefix(t *testing.T, nc *nats.Conn) {
	t.Helper()
	sub := natsgo.Subscribe(t, nc, "ACME.>")
	natsgo.Publish(t, nc, "orders.new", "tea")
	natsgo.Expect(t, sub, "ACME.orders.new", "tea")
}

// bootAfterGoInstall starts a machine whose program is in the user's own folder. That user is root, and needs no sudo.
func bootAfterGoInstall(t *testing.T) *machine {
	t.Helper()
	m := boot(t)
	m.run("mkdir -p /tmp/home/go/bin && mv /usr/local/bin/trellis /tmp/home/go/bin")
	m.prelude = `export USER=root PATH="$PATH:/tmp/home/go/bin"; sudo() { "$@"; }; set -e`
	return m
}

func TestReadmeRunsTheDaemonUnderSystemd(t *testing.T) {
	long(t)
	need(t, "systemd-sysusers")
	t.Parallel()
	m := bootAfterGoInstall(t)
	m.expect(codeBlock(t, readme, "Run the server", "systemctl enable"), "...\n"+`{"status":"ok"}`)
	m.run("systemctl reload trellis && " + createOrders)
	m.expect("trellis request -raw orders.new tea", `{"stream":"ORDERS","seq":1}`)
}

// Package test/process/projects follows the tutorial up to this step.
func TestTutorialRunsTheDaemonUnderSystemd(t *testing.T) {
	long(t)
	need(t, "systemd-run")
	t.Parallel()
	const page = "docs/tutorial.md"
	m := bootAfterGoInstall(t)
	m.write("/tmp/home/door.ts", codeBlock(t, page, "Write an auth plugin", "// door.ts"))
	config := ""
	for _, heading := range []string{
		"Start a server", "Swap the storage", "Write an auth plugin", "Deploy a subject transform as WASM",
	} {
		config += codeBlock(t, page, heading, "server.conf\n")
	}
	m.write("/tmp/home/server.conf", config)
	commands := codeBlock(t, page, "Run it as a daemon", "systemd-run")
	m.expect("cd /tmp/home\n"+commands, "...\nAll is well on 1 server...")
}

func TestInstalledPackageRunsTheDaemon(t *testing.T) {
	long(t)
	need(t, "openssl", "curl", "logrotate")
	t.Parallel()
	m := bootWithPackage(t)
	m.withOpenSSL()
	for _, heading := range []string{"Add a user", "Start", "Reload", "TLS", "Logs", "Stop"} {
		m.follow(t, handbook, heading)
	}
}

// Storage and plugins are first tried in a home folder, as their pages say, and then moved into the service.
func TestInstalledPackageSwapsStorageAndRunsPlugins(t *testing.T) {
	long(t)
	need(t, "clang", "wasm-ld")
	t.Parallel()
	m := bootWithPackage(t)

	t.Log("swap the storage")
	m.followInOneShell(t, storagePage, "Leaving the implicit store")
	m.write("/tmp/home/readme.conf", codeBlock(t, readme, "Swap the storage", "store_dir")+
		codeBlock(t, readme, "Swap the storage", "driver: sqlite"))
	stop := m.serve("trellis -c readme.conf")
	m.expect("trellis request -raw orders.new tea", `..."stream":"ORDERS"...`)
	stop()

	t.Log("write an auth plugin")
	stop = m.serve(codeBlock(t, readme, "Write an auth plugin", "trellis plugin new"))
	m.expectLoginByPhrase(t).Close()
	stop()

	t.Log("deploy a WASM transform")
	stop = m.serve(codeBlock(t, pluginsPage, "Your first plugin", "trellis plugin new"))
	nc, _ := m.connect(t)
	expectTenantPrefix(t, nc)
	m.run("set -e\n" + codeBlock(t, pluginsPage, "Your first plugin", "trellis plugin reload"))
	expectTenantPrefix(t, nc)
	stop()

	t.Log("use them in the service")
	m.run("systemctl start trellis && " + createOrders + ` && trellis request orders.new '{"item": "tea"}'`)
	m.follow(t, installPage, "Stores and plugins of a service")
	expectTenantPrefix(t, m.expectLoginByPhrase(t))
	m.prelude += "; export NATS_URL='nats://ann:open%20sesame@127.0.0.1'"
	m.expect(firstOrder, storedTea)
	m.expect("grep -a -c -m 1 tea /var/lib/trellis/lite.db", "1")
}
