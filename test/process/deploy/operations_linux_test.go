//go:build integration

package deploy

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

const handbook = "docs/guides/daemon/README.md"

// The handbook and the pages that continue it are carried out on a machine where Trellis is installed from source.
func TestHandbook(t *testing.T) {
	long(t)
	need(t, "openssl", "curl", "logrotate", "systemd-sysusers")
	m := boot(t)
	m.withDocker(t)
	m.withPredecessor(t)
	m.withOpenSSL()
	m.run("rm /usr/local/bin/trellis")
	m.follow(t, installPage, "From source")
	for _, page := range []string{
		handbook, "docs/guides/daemon/limits.md", "docs/guides/switching/README.md", "docs/guides/daemon/containers.md",
	} {
		m.followText(t, page, readFile(t, page))
	}
}

// withOpenSSL copies the host's settings, without which openssl makes no certificates.
func (m *machine) withOpenSSL() {
	if settings, err := os.ReadFile("/etc/ssl/openssl.cnf"); err == nil {
		m.write("/etc/ssl/openssl.cnf", string(settings))
	}
}

// withPredecessor puts nats-server onto a machine.
func (m *machine) withPredecessor(t *testing.T) {
	t.Helper()
	build := exec.Command("go", "build", "-o", filepath.Join(m.folder, "usr/local/bin/nats-server"), "github.com/nats-io/nats-server/v2")
	build.Dir = filepath.Join(top, "bench")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Skipf("NOT TESTED: %s: nats-server cannot be built: %v\n%s", t.Name(), err, out)
	}
}

// carryOut runs a command of a page and compares what it prints.
func (m *machine) carryOut(t *testing.T, page string, c transcript) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandTime)
	defer cancel()
	out, err := m.command(ctx, c.script).CombinedOutput()
	if err != nil {
		if log, err := os.ReadFile(m.at("/var/log/trellis/trellis.log")); err == nil {
			t.Logf("the log:\n%s", log)
		}
		t.Fatalf("%s:%d: %s: %v\n%s", page, c.line, c.script, err, out)
	}
	if !matches(c.output, string(out)) {
		t.Errorf("%s:%d: %s\nprinted:\n%s\nthe page says:\n%s", page, c.line, c.script, out, c.output)
	}
}

// follow writes the files and runs the commands of one section of a page.
func (m *machine) follow(t *testing.T, page, heading string) {
	t.Helper()
	m.followText(t, page, section(t, page, heading))
}

// followText is follow for any text of a page.
func (m *machine) followText(t *testing.T, page, text string) {
	t.Helper()
	for _, s := range steps(text) {
		if s.path != "" {
			m.write(s.path, s.text)
		}
		for _, c := range s.commands {
			m.carryOut(t, page, c)
		}
	}
}
