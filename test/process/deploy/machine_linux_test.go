//go:build integration

package deploy

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/trellismq/trellis/test/kit/server"
)

// bootTime is how long a machine may take to start.
const bootTime = 20 * time.Second

// machine is a computer of its own, as far as namespaces make one: processes, mounts,
// network with only a loopback interface, host name. Its files are those of the
// machine around it, read-only, but for folders that begin empty: /etc, /run, /tmp,
// /usr/local/bin, /usr/lib/systemd/system, /var/lib and /var/log. The image's program is in /usr/local/bin.
type machine struct {
	t      *testing.T
	folder string // of the folders above
	pid    int    // of its first process, as seen from here
	// prelude runs before each command, for example to change the folder.
	prelude string
}

// boot starts a machine with systemd as its first process, which knows only the units that the test
// installs. The functions may change its files first. The test is skipped where there cannot be a machine.
func boot(t *testing.T, prepare ...func(*machine)) *machine {
	t.Helper()
	const systemd = "/lib/systemd/systemd"
	if _, err := os.Stat(systemd); err != nil {
		t.Skipf("NOT TESTED: %s: there is no systemd", t.Name())
	}
	m := newMachine(t)
	for _, change := range prepare {
		change(m)
	}
	// What units are tied to by default; those of a whole system would start much more.
	for _, target := range []string{"sysinit", "basic", "shutdown", "network-online", "multi-user", "test"} {
		m.write("/etc/systemd/system/"+target+".target", "[Unit]\nDefaultDependencies=no\n")
	}
	told, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(m.folder, "notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { told.Close() })
	m.start("env", "container=test", "SYSTEMD_UNIT_PATH="+unitPath, "NOTIFY_SOCKET=/run/machine/notify",
		systemd, "--unit=test.target", "--show-status=false", "--log-target=console", "--log-level=notice")
	if err := told.SetReadDeadline(time.Now().Add(bootTime)); err != nil {
		t.Fatal(err)
	}
	for buffer := make([]byte, 4096); ; {
		n, err := told.Read(buffer)
		if err != nil {
			t.Skipf("NOT TESTED: %s: systemd does not start in namespaces here: %v", t.Name(), err)
		}
		if strings.Contains(string(buffer[:n]), "READY=1") {
			go drain(told)
			return m
		}
	}
}

// drain reads what systemd tells until the socket is closed: once ten messages wait,
// systemd waits too, and does nothing else.
func drain(told *net.UnixConn) {
	_ = told.SetReadDeadline(time.Time{})
	for buffer := make([]byte, 4096); ; {
		if _, err := told.Read(buffer); err != nil {
			return
		}
	}
}

const unitPath = "/etc/systemd/system:/usr/lib/systemd/system"

// bootBare starts a machine whose first process does nothing.
func bootBare(t *testing.T) *machine {
	t.Helper()
	m := newMachine(t)
	m.start("sh", "-c", "echo up >/run/machine/up; exec sleep infinity")
	m.eventually("the machine is up", func() error {
		_, err := os.Stat(filepath.Join(m.folder, "up"))
		return err
	})
	return m
}

// newMachine makes the files of a machine.
func newMachine(t *testing.T) *machine {
	t.Helper()
	need(t, "unshare", "nsenter", "ip", "mount")
	if os.Getuid() != 0 {
		t.Skipf("NOT TESTED: %s needs root", t.Name())
	}
	m := &machine{t: t, folder: t.TempDir()}
	program, err := os.ReadFile(filepath.Join(imageRoot(t), "usr", "local", "bin", "trellis"))
	if err != nil {
		t.Fatal(err)
	}
	m.write("/usr/local/bin/trellis", string(program))
	m.write("/etc/passwd", "root:x:0:0::/root:/bin/sh\n")
	m.write("/etc/group", "root:x:0:\n")
	m.write("/etc/hosts", "127.0.0.1 localhost\n")
	return m
}

// start makes the namespaces and starts the first process. It ends with the test.
func (m *machine) start(first ...string) {
	m.t.Helper()
	script, err := filepath.Abs(filepath.Join("testdata", "boot.sh"))
	if err != nil {
		m.t.Fatal(err)
	}
	cache, err := exec.Command("go", "env", "GOCACHE").Output()
	if err != nil {
		m.t.Fatal(err)
	}
	args := []string{"--mount", "--pid", "--net", "--uts", "--ipc", "--cgroup", "--fork", "--kill-child", "--mount-proc", script, m.folder, top, strings.TrimSpace(string(cache))}
	parent := exec.Command("unshare", append(args, first...)...)
	console, err := os.Create(filepath.Join(m.folder, "console"))
	if err != nil {
		m.t.Fatal(err)
	}
	parent.Stdout, parent.Stderr = console, console
	parent.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := parent.Start(); err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() {
		_ = parent.Process.Kill() // it takes its child with it
		_ = parent.Wait()
		console.Close()
		if text, err := os.ReadFile(console.Name()); err == nil && m.t.Failed() {
			m.t.Logf("the console of the machine:\n%s", text)
		}
	})
	children := fmt.Sprintf("/proc/%d/task/%[1]d/children", parent.Process.Pid)
	m.eventually("the machine has a first process", func() error {
		text, err := os.ReadFile(children)
		if err != nil {
			return err
		}
		_, err = fmt.Sscan(string(text), &m.pid)
		return err
	})
}

// eventually waits until a condition holds, asking for it again and again: nothing
// tells when the kernel or another program has come so far.
func (m *machine) eventually(what string, holds func() error) {
	m.t.Helper()
	ask := time.NewTicker(10 * time.Millisecond)
	defer ask.Stop()
	for deadline := time.Now().Add(server.Patience); ; <-ask.C {
		err := holds()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			m.t.Fatalf("%s: not so within %s: %v", what, server.Patience, err)
		}
	}
}

// at returns where a path of the machine is seen from here. Before the start that is
// so for its own folders only.
func (m *machine) at(path string) string {
	if m.pid != 0 {
		return fmt.Sprintf("/proc/%d/root%s", m.pid, path)
	}
	return filepath.Join(m.folder, path)
}

// write makes a file, and the folders that it is in.
func (m *machine) write(path, text string) {
	m.t.Helper()
	mode := os.FileMode(0o644)
	if strings.HasPrefix(path, "/usr/local/bin/") {
		mode = 0o755
	}
	if err := os.MkdirAll(filepath.Dir(m.at(path)), 0o755); err != nil {
		m.t.Fatal(err)
	}
	if err := os.WriteFile(m.at(path), []byte(text), mode); err != nil {
		m.t.Fatal(err)
	}
}

// copy puts a file of the repository onto the machine.
func (m *machine) copy(path, from string) {
	m.t.Helper()
	text, err := os.ReadFile(filepath.Join(top, from))
	if err != nil {
		m.t.Fatal(err)
	}
	m.write(path, string(text))
}

// read returns what a file holds.
func (m *machine) read(path string) string {
	m.t.Helper()
	text, err := os.ReadFile(m.at(path))
	if err != nil {
		m.t.Fatal(err)
	}
	return string(text)
}

// command prepares a command of a shell on the machine, in the top folder of the
// repository.
func (m *machine) command(ctx context.Context, script string) *exec.Cmd {
	// The shell goes there itself: nsenter would look for the folder outside.
	script = "cd /run/repository\n" + m.prelude + "\n" + script
	cmd := exec.CommandContext(ctx, "nsenter", "--target", fmt.Sprint(m.pid), "--mount", "--pid", "--net", "--uts", "--ipc", "--cgroup",
		"bash", "-c", script)
	// nsenter has a child in the other namespace, which would go on without it.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	cmd.Env = append(os.Environ(), "SYSTEMD_UNIT_PATH="+unitPath, "SYSTEMD_PAGER=", "PATH=/usr/local/bin:/usr/sbin:/sbin:"+os.Getenv("PATH"))
	// Stamping a commit writes to the module cache, which is read-only here.
	cmd.Env = append(cmd.Env, "GOFLAGS="+os.Getenv("GOFLAGS")+" -buildvcs=false")
	return cmd
}

// run runs a command of a shell on the machine, which must succeed, and returns what
// it wrote.
func (m *machine) run(script string) string {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), commandTime)
	defer cancel()
	out, err := m.command(ctx, script).CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// commandTime is how long a command may take. Some compile Go programs.
const commandTime = 5 * time.Minute

// Dial connects to an address on the machine; it is a dialer for nats.go.
func (m *machine) Dial(network, address string) (net.Conn, error) {
	// Namespaces of the network are those of a thread.
	runtime.LockOSThread()
	here, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer here.Close()
	there, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", m.pid))
	if err != nil {
		return nil, err
	}
	defer there.Close()
	if err := unix.Setns(int(there.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, err
	}
	conn, err := net.Dial(network, address)
	if back := unix.Setns(int(here.Fd()), unix.CLONE_NEWNET); back != nil {
		panic(back) // the thread is of no use to anybody else
	}
	runtime.UnlockOSThread()
	return conn, err
}
