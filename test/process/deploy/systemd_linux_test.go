//go:build integration

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/installed"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// serviceConfig is a configuration whose lame duck mode is short enough for a test and
// long enough to be noticed.
const serviceConfig = `
listen: 127.0.0.1:4222
http: 127.0.0.1:8222
pid_file: "/run/trellis/trellis.pid"
log_file: "/var/log/trellis/trellis.log"
lame_duck_grace_period: "200ms"
lame_duck_duration: "30s"
`

// The program that the unit names has to be there for systemd to find no fault.
func TestUnitIsFaultless(t *testing.T) {
	root := t.TempDir()
	for path, text := range map[string]string{
		"usr/local/bin/trellis":               "#!/bin/sh\n",
		"etc/systemd/system/trellis.service":  unit(t),
		"etc/systemd/system/sysinit.target":   "[Unit]\n",
		"usr/lib/systemd/system/basic.target": "[Unit]\n",
	} {
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		mode := os.FileMode(0o644)
		if strings.Contains(path, "/bin/") {
			mode = 0o755
		}
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	out, err := installed.Command(t, "systemd-analyze", "verify", "--recursive-errors=no", "--man=no", "--root="+root,
		"/etc/systemd/system/trellis.service").CombinedOutput()
	if err != nil || len(out) > 0 {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
	const tenths = "20" // of 100; up to 2.0 systemd calls a unit OK, with nothing left but what a network service needs
	out, err = installed.Command(t, "systemd-analyze", "security", "--offline=true", "--no-pager", "--threshold="+tenths,
		filepath.Join(root, "etc/systemd/system/trellis.service")).CombinedOutput()
	if err != nil {
		t.Errorf("systemd-analyze security: %v\n%s", err, out)
	}
}

func unit(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(top, "deploy", "systemd", "trellis.service"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// systemd runs the unit as it is shipped.
func testUnit(t *testing.T, d *howto.Dir) {
	long(t)
	m := boot(t)
	m.copy("/etc/systemd/system/trellis.service", "deploy/systemd/trellis.service")
	m.copy("/etc/sysusers.d/trellis.conf", "deploy/systemd/trellis.sysusers")
	m.write("/etc/trellis/trellis.conf", serviceConfig)
	m.run("systemd-sysusers && systemctl daemon-reload && systemctl start trellis")
	t.Run("is started when it lets clients in", func(t *testing.T) {
		if got := m.run("curl -sS http://127.0.0.1:8222/healthz"); got != `{"status":"ok"}` {
			t.Errorf("health %q", got)
		}
	})
	t.Run("is not root", func(t *testing.T) {
		if got := m.run("ps -o user= -p $(cat /run/trellis/trellis.pid)"); strings.TrimSpace(got) != "trellis" {
			t.Errorf("runs as %q", got)
		}
	})
	nc, closed := m.connect(t)
	t.Run("reload keeps clients", func(t *testing.T) {
		m.write("/etc/trellis/trellis.conf", serviceConfig+"max_payload: 2000\n")
		m.run(d.Script("systemctl reload"))
		m.logs("/var/log/trellis/trellis.log", "Reloaded server configuration")
		natsgo.Flush(t, nc)
		if n := nc.Stats().Reconnects; n != 0 {
			t.Errorf("the client reconnected %d times", n)
		}
	})
	t.Run("stop is lame duck mode", func(t *testing.T) {
		m.stopsAsLameDuck(t, d.Script("systemctl stop"), "/var/log/trellis/trellis.log", closed)
	})
	t.Run("killed is started again", func(t *testing.T) {
		m.run("systemctl start trellis && systemctl kill --signal=KILL trellis")
		m.eventually("the service is back", func() error {
			return m.command(t.Context(), "test $(systemctl show -P NRestarts trellis) = 1 && systemctl is-active trellis").Run()
		})
		m.run("curl -sS http://127.0.0.1:8222/healthz && systemctl stop trellis")
	})
	t.Run("keeps trying while the database is down", func(t *testing.T) {
		m.write("/etc/trellis/trellis.conf", serviceConfig+`jetstream { store_dir: "/var/lib/trellis" }
			storage { sql { driver: postgres, dsn: "host=127.0.0.1 user=trellis" } }`)
		m.run(`systemctl start trellis && exit 1
			until [ $(systemctl show -P NRestarts trellis) -gt 7 ]; do
				systemctl is-failed trellis && exit 1
				sleep 0.5
			done
			systemctl stop trellis`)
	})
}

// A unit written for nats-server does what it did.
func testUsualUnit(t *testing.T) {
	long(t)
	m := boot(t)
	m.copy("/etc/systemd/system/nats-server.service", "test/process/deploy/testdata/usual.service")
	m.write("/etc/nats-server.conf", strings.NewReplacer("/run/trellis/", "/var/lib/", "/var/log/trellis/", "/var/log/").Replace(serviceConfig))
	m.run("ln -s trellis /usr/local/bin/nats-server && systemctl daemon-reload && systemctl start nats-server")
	const log = "/var/log/trellis.log"
	m.logs(log, "Server is ready")
	_, closed := m.connect(t)
	m.run("systemctl reload nats-server")
	m.logs(log, "Reloaded server configuration")
	m.stopsAsLameDuck(t, "systemctl stop nats-server", log, closed)
}

// connect connects a client that says when it was sent away.
func (m *machine) connect(t *testing.T) (nc *nats.Conn, closed <-chan struct{}) {
	t.Helper()
	away := make(chan struct{})
	nc = natsgo.Connect(t, "nats://127.0.0.1:4222", nats.SetCustomDialer(m), nats.NoReconnect(),
		nats.ClosedHandler(func(*nats.Conn) { close(away) }))
	return nc, away
}

// stopsAsLameDuck runs the command that stops a service to which one client is connected.
func (m *machine) stopsAsLameDuck(t *testing.T, stop, log string, closed <-chan struct{}) {
	t.Helper()
	m.run(stop)
	service := strings.TrimPrefix(stop, "systemctl stop ")
	natsgo.Await(t, "the end of the connection", closed)
	text := m.read(log)
	rest := text
	for _, line := range []string{"Entering lame duck mode, stop accepting new clients", "Closing existing clients", "Initiating Shutdown...", "Server Exiting.."} {
		_, after, found := strings.Cut(rest, line)
		if !found {
			t.Errorf("%q was not logged where it belongs; the log:\n%s", line, text)
		}
		rest = after
	}
	if result := m.run("systemctl show -P Result -P ExecMainStatus " + service); strings.Fields(result)[0] != "success" {
		t.Errorf("systemd says %q", result)
	}
}

// logs waits until a line is in a log.
func (m *machine) logs(log, line string) {
	m.t.Helper()
	m.eventually(line+" is logged", func() error {
		_, err := exec.Command("grep", "-qF", line, m.at(log)).Output()
		return err
	})
}
