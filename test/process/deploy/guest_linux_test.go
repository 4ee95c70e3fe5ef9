//go:build integration

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/test/kit/shortdir"
)

// guest is a Debian virtual machine without a network device; testdata/vm.sh runs it. Unlike a [machine], it has a
// kernel, control groups and a disk of its own.
type guest struct {
	folder string
	qemu   *exec.Cmd
}

// newGuest boots a copy of an image. The files of a folder are in /mnt/files.
func newGuest(t *testing.T, image, files string) *guest {
	t.Helper()
	g := &guest{folder: shortdir.New(t)}
	execute(t, image, "cp", "--sparse=always", "root.img", "kernel", "initrd", g.folder)
	g.control(t, "files", files)
	t.Cleanup(g.cutPower)
	g.boot(t)
	return g
}

func (g *guest) script(args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join("testdata", "vm.sh"), args...)
	cmd.Env = append(os.Environ(), "VM="+g.folder)
	return cmd
}

func (g *guest) control(t *testing.T, args ...string) {
	t.Helper()
	if out, err := g.script(args...).CombinedOutput(); err != nil {
		t.Fatalf("vm.sh %s: %v\n%s\n%s", args[0], err, out, g.console())
	}
}

func (g *guest) boot(t *testing.T) {
	t.Helper()
	qemu := g.script("boot")
	qemu.Stderr = os.Stderr
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := qemu.Start(); err != nil {
		t.Fatal(err)
	}
	g.qemu = qemu
	g.control(t, "wait")
}

// cutPower loses the guest's page cache.
func (g *guest) cutPower() {
	if g.qemu != nil {
		_ = g.qemu.Process.Kill() // it may have ended
		_ = g.qemu.Wait()
	}
}

func (g *guest) reboot(t *testing.T) {
	t.Helper()
	g.run(t, "systemd-run --on-active=2 --timer-property=AccuracySec=1 systemctl reboot")
	if err := g.qemu.Wait(); err != nil {
		t.Fatalf("qemu: %v", err)
	}
	g.boot(t)
}

// console returns what has been written to the first serial port since the last boot.
func (g *guest) console() string {
	text, _ := os.ReadFile(filepath.Join(g.folder, "console.log")) // there is none before the first boot
	return string(text)
}

func (g *guest) try(script string) (string, error) {
	cmd := g.script("run", fmt.Sprint(commandTime.Seconds()))
	cmd.Stdin = strings.NewReader("set -e\n" + script)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// run runs a script as root, in /root. Each of its commands must succeed.
func (g *guest) run(t *testing.T, script string) string {
	t.Helper()
	out, err := g.try(script)
	if err != nil {
		logs, _ := g.try("journalctl -n 30; tail -n 30 " + serviceLog) // the guest may be gone
		t.Fatalf("%s: %v\n%s\nthe logs:\n%s", script, err, out, logs)
	}
	return out
}

// expect is like [machine.expect].
func (g *guest) expect(t *testing.T, script, want string) {
	t.Helper()
	if got := g.run(t, script); !matches(want+"\n", got) {
		t.Errorf("%s printed:\n%s\nwant:\n%s", script, got, want)
	}
}

func (g *guest) await(t *testing.T, condition string) {
	t.Helper()
	g.run(t, "until { "+condition+"; } >/run/last 2>&1; do [ $SECONDS -lt 240 ] || { cat /run/last; exit 1; }; "+
		"sleep 1; done")
}

func (g *guest) write(t *testing.T, path, text string) {
	t.Helper()
	g.run(t, fmt.Sprintf("mkdir -p %s; printf %%s %s >%s", filepath.Dir(path), quote(text), path))
}

// follow is like [machine.follow].
func (g *guest) follow(t *testing.T, page, heading string) {
	t.Helper()
	for _, s := range steps(section(t, page, heading)) {
		if s.path != "" {
			g.write(t, s.path, s.text)
		}
		for _, c := range s.commands {
			if out := g.run(t, c.script); !matches(c.output, out) {
				t.Errorf("%s:%d: %s\nprinted:\n%s\nthe page says:\n%s", page, c.line, c.script, out, c.output)
			}
		}
	}
}
