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

func TestAReloadCannotRemoveTheCertificateOfHTTPSMonitoring(t *testing.T) {
	t.Parallel()
	const monitoring = "https: \"127.0.0.1:-1\"\n"
	pair := certstest.NewAuthority(t, "root").Issue(t, certstest.Localhost())
	file := write(t, monitoring+"tls { "+pair.Fields()+" }")
	p := serve(t, "-c", file)
	if err := os.WriteFile(file, []byte(monitoring), 0o600); err != nil {
		t.Fatal(err)
	}
	p.signals <- syscall.SIGHUP
	p.waitFor(regexp.MustCompile("Failed to reload server configuration|Reloaded server configuration"))
	if log := p.stderr.String(); !strings.Contains(log, "TLS cert and key required for HTTPS") {
		t.Errorf("logged\n%s", log)
	}
}
