//go:build unix

package program

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
)

func TestPIDAndPortsFilesAppearOnlyIfTheReloadSucceeds(t *testing.T) {
	dir, file := t.TempDir(), write(t, "max_payload: 1000\n")
	p := serve(t, "-c", file)
	reload := func(extra, outcome string) []string {
		text := fmt.Sprintf("pid_file: %q\nports_file_dir: %q\n%s", filepath.Join(dir, "server.pid"), dir, extra)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		p.signals <- syscall.SIGHUP
		p.waitFor(regexp.MustCompile(outcome))
		files, err := filepath.Glob(filepath.Join(dir, "*"))
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
	// The client listener refuses this address after the process components have prepared their changes.
	if files := reload(`client_advertise: "a:b:c"`, "Failed to reload server configuration"); len(files) > 0 {
		t.Errorf("left behind: %q", files)
	}
	files := reload("", "Reloaded server configuration")
	pid, err := os.ReadFile(filepath.Join(dir, "server.pid"))
	if len(files) != 2 || string(pid) != strconv.Itoa(os.Getpid()) {
		t.Errorf("files %q; the pid file holds %q, %v", files, pid, err)
	}
}

func TestAFailedStartKeepsThePIDOfTheRunningServer(t *testing.T) {
	t.Parallel()
	const running = "12345"
	pidFile := write(t, running)
	host, port, _ := strings.Cut(serve(t).address, ":")
	code := launch(t, "-a", host, "-p", port, "-P", pidFile).code()
	pid, err := os.ReadFile(pidFile)
	if code != exitFailed || string(pid) != running {
		t.Errorf("exit code %d; the pid file holds %q, %v", code, pid, err)
	}
}

func TestAReloadCannotRemoveACertificateThatIsNeeded(t *testing.T) {
	t.Parallel()
	const (
		monitoring = "https: \"127.0.0.1:-1\"\n"
		plain      = "allow_non_tls: true\n"
		needed     = "the tls block needs cert_file and key_file"
		reloaded   = "Reloaded server configuration"
	)
	pair := certstest.NewAuthority(t, "root").Issue(t, certstest.Localhost())
	complete := "tls { " + pair.Fields() + " }"
	gateway := func(remoteTLS string) string {
		return `gateway { name: a, listen: "127.0.0.1:-1", ` + complete +
			`, gateways: [{ name: a, url: "tls://127.0.0.1:1", ` + remoteTLS + " }] }"
	}
	for name, c := range map[string]struct{ before, after, want string }{
		"HTTPS without a block":       {monitoring + complete, monitoring, "TLS cert and key required for HTTPS"},
		"HTTPS without a certificate": {monitoring + plain + complete, monitoring + plain + "tls {}", needed},
		"removed":                     {complete, "tls {}", needed},
		"forgotten":                   {"", "tls {}", needed},
		"handshake first":             {plain + "tls {}", plain + "tls { handshake_first: true }", needed},
		"remote gateway":              {gateway(complete), gateway("tls {}"), `gateway "a" needs cert_file`},
		"moved to a proxy":            {plain + complete, plain + "tls {}", reloaded},
		"missing since the start":     {"tls {}", "tls { timeout: 3 }", reloaded},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := write(t, c.before)
			p := serve(t, "-c", file)
			if err := os.WriteFile(file, []byte(c.after), 0o600); err != nil {
				t.Fatal(err)
			}
			p.signals <- syscall.SIGHUP
			p.waitFor(regexp.MustCompile("Failed to reload server configuration|" + reloaded))
			if log := p.stderr.String(); !strings.Contains(log, c.want) {
				t.Errorf("logged\n%s", log)
			}
		})
	}
}
