//go:build integration && unix

package commands

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

func TestConfigReloadReportsChangesAndErrors(t *testing.T) {
	t.Parallel()
	dir := shortdir.New(t)
	socket := filepath.Join(dir, "admin")
	writeFiles(t, dir, map[string]string{"app.secret": "first-word\n"})
	base := fmt.Sprintf(`expand_variables: true, admin_socket: %q, system_account: SYS
		accounts {
			SYS { users: [{user: sys, password: sys}] }
			APP { users: [{user: app, password: "${file:app.secret}"}] }
			include? "accounts.d/*.conf"
		}
`, socket)
	s := server.Start(t, server.Options{Dir: dir, Config: base})
	reload := func() result { return run(t, "config", "reload", "--socket", socket) }
	admits := func(credentials string) bool {
		nc, err := nats.Connect(s.URL(credentials))
		if err == nil {
			nc.Close()
		}
		return err == nil
	}
	reload().expect(t, succeeds, "No option has changed\nReloaded server.conf (sha256:")

	writeFiles(t, dir, map[string]string{
		"app.secret": "second-word\r\n", "accounts.d/new.conf": "NEW {}", "server.conf": base + "max_payload: 2000",
	})
	r := reload().expect(t, succeeds, "max_payload: 1048576 -> 2000\n", "accounts.APP: changed\naccounts.NEW: added\n")
	if strings.Contains(r.stdout, "-word") || strings.Contains(r.stdout, "SYS") {
		t.Errorf("printed:\n%s", r.stdout)
	}
	if admits("app:first-word") || !admits("app:second-word") {
		t.Error("the changed file has not replaced the password")
	}

	for text, want := range map[string]string{
		`max_payload: "${TRELLIS_TEST_UNSET}"`: "server.conf:7:1: variable TRELLIS_TEST_UNSET is not set",
		"max_payload: none":                    `server.conf:7:1: wrong type for "max_payload"`,
		"max_payload: 1 2":                     "(server.conf:7:",
		"server_name: other":                   "not supported for ServerName: old=, new=other (server.conf:7:1)",
	} {
		s.Write("server.conf", base+text)
		reload().expect(t, fails, want)
	}

	s.Write("server.conf", base)
	run(t, "config", "reload", "-s", s.URL("app:second-word")).expect(t, fails, "system account")
	run(t, "config", "reload", "-s", s.URL("sys:sys")).expect(t, succeeds, "max_payload: 2000 -> 1048576\n")
	run(t, "config", "reload", "-c", s.Path("server.conf")).expect(t, succeeds, "No option has changed")
	run(t, "config", "reload", "other.conf").expect(t, misused, "its own file")
}

func TestConfigReloadSignalsAServerWithoutASocketOnlyOnRequest(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: "admin_socket: false"})
	socket, pid := s.Path("absent"), strconv.Itoa(s.PID())
	run(t, "config", "reload", "--socket", socket).expect(t, fails, "absent")
	run(t, "config", "reload", "--or-signal", pid).expect(t, misused, "--socket")
	run(t, "config", "reload", "--socket", socket, "--or-signal", pid).expect(t, succeeds, "got the signal")
	s.WaitFor("Reloaded server configuration")
}
