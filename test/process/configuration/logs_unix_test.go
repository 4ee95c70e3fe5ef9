//go:build integration && unix

package configuration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestReopen(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #91 rotation continues after a reopen", func(t *testing.T) {
		s := logTo(t, "server.log", server.Options{Config: "debug: true\nlogfile_size_limit: 2000\nlogfile_max_num: 2\n"})
		s.Signal(syscall.SIGUSR1)
		s.WaitForFile("server.log", "File log re-opened")
		for range 40 {
			wire.Open(t, s.Addr()).Close()
		}
		s.WaitForFile("server.log", "Purged log file")
		s.Stop()
		entries, err := os.ReadDir(s.Path("."))
		if err != nil || len(entries) != 3 { // server.conf, server.log, one backup
			t.Errorf("%v, files %v", err, entries)
		}
	})
	t.Run("spec 02 #92 SIGUSR1 reopens the log file", func(t *testing.T) {
		s := logTo(t, "server.log", server.Options{Args: []string{"-D"}})
		c := wire.Ready(t, s.Addr())
		for i := range 3 {
			moved := fmt.Sprint("moved.", i)
			if err := os.Rename(s.Path("server.log"), s.Path(moved)); err != nil {
				t.Fatal(err)
			}
			s.Signal(syscall.SIGUSR1)
			text := s.WaitForFile("server.log", "File log re-opened")
			if first, _, _ := strings.Cut(text, "\n"); !strings.HasSuffix(first, "[INF] File log re-opened") {
				t.Errorf("the new file begins with %q", first)
			}
			s.WaitForFile(moved, `Trapped "user defined signal 1" signal`)
			later := wire.Open(t, s.Addr())
			s.WaitForFile("server.log", later.TCP().LocalAddr().String()+" - cid:")
		}
		c.Sync()
		other := server.Start(t, server.Options{})
		other.Signal(syscall.SIGUSR1)
		other.WaitForAt("INF", "File log re-open ignored, not a file logger")
	})
}

func TestReloadOfLogs(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #105 log options are reloaded", func(t *testing.T) {
		conn := syslogd(t)
		s := server.Start(t, server.Options{Config: "debug: true\n"})
		reload := func(config string) {
			t.Helper()
			s.Write("server.conf", config)
			s.Signal(syscall.SIGHUP)
		}
		const done = "Reloaded server configuration (sha256:"
		// What is new is told where the log was, that it is in force where it is.
		reload("debug: true, log_file: a.log\n")
		s.WaitForAt("INF", "Reloaded: log_file = a.log")
		if text := s.WaitForFile("a.log", done); strings.Contains(text, "Reloaded: ") {
			t.Errorf("the new log has\n%s", text)
		}
		remote := "udp://" + conn.LocalAddr().String()
		reload(fmt.Sprintf("debug: true, remote_syslog: %q\n", remote))
		s.WaitForFile("a.log", "Reloaded: remote_syslog = "+remote)
		receive(t, conn, done)
		reload("debug: true, log_file: b.log, log_format: json\n")
		receive(t, conn, "Reloaded: log_format = json")
		s.WaitForFile("b.log", `"level":"INFO","msg":"`+done)
		reload("log_file: b.log, logtime: false\n")
		s.WaitForFile("b.log", "] [INF] "+done)
		seen := len(s.Log())
		reload("debug: true\n")
		s.WaitForFile("b.log", "Reloaded: debug = true\n")
		for len(s.Log()) == seen {
			wire.Ready(t, s.Addr()).Close()
		}
		for _, line := range s.Log()[seen:] {
			if !stamped.MatchString(line.Raw) {
				t.Errorf("stderr has %q", line.Raw)
			}
		}
	})
	t.Run("spec 02 #118 unusable log destination is reported", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: "debug: true\n"})
		for option, why := range map[string]string{
			`log_file: "no/server.log"`:             "error opening file: open no/server.log: ",
			`remote_syslog: "tcp://127.0.0.1:1"`:    `error connecting to syslog: "dial tcp 127.0.0.1:1: `,
			`remote_syslog: "ftp://127.0.0.1:1"`:    `error invalid network type: "ftp"`,
			`pid_file: "no/server.pid"`:             "Could not write pidfile: open no/server.pid: ",
			`log_file: a.log, max_subscriptions: 9`: "config reload not supported for MaxSubs: ",
		} {
			line := s.Reload("debug: false, pid_file: \"fresh.pid\"\n" + option + "\n")
			if line.Level != "ERR" || !strings.HasPrefix(line.Text, "Failed to reload server configuration: "+why) {
				t.Errorf("%s: logged %q", option, line.Raw)
			}
			c := wire.Ready(t, s.Addr())
			s.WaitForAt("DBG", c.TCP().LocalAddr().String()) // as before
			for _, name := range []string{"fresh.pid", "a.log"} {
				if _, err := os.Stat(s.Path(name)); !os.IsNotExist(err) {
					t.Errorf("%s: there is a file %s: %v", option, name, err)
				}
			}
		}
	})
	t.Run("spec 02 #93 reload moves the pid and ports files", func(t *testing.T) {
		dir := t.TempDir()
		s := server.Start(t, server.Options{Config: "pid_file: \"a.pid\"\nports_file_dir: \".\"\n"})
		portsOf(t, s)
		if line := s.Reload(fmt.Sprintf("pid_file: \"b.pid\"\nports_file_dir: %q\n", dir)); line.Level != "INF" {
			t.Fatalf("logged %q", line.Raw)
		}
		for _, name := range []string{"a.pid", "b.pid"} {
			if text, err := os.ReadFile(s.Path(name)); err != nil || string(text) != strconv.Itoa(s.PID()) {
				t.Errorf("%v, %s holds %q", err, name, text)
			}
		}
		moved := filepath.Join(dir, portsFile(t, s))
		if _, err := os.Stat(moved); err != nil {
			t.Error(err)
		}
		s.Stop()
		for _, path := range []string{moved, s.Path(portsFile(t, s))} {
			if _, err := os.Stat(path); !os.IsNotExist(err) {
				t.Errorf("there is a file %s: %v", path, err)
			}
		}
	})
}

// A disk that is really full, and has room again.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", dir).CombinedOutput(); err != nil {
		t.Skipf("NOT TESTED: no small disk: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", "-l", dir).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	s := logTo(t, "server.log", server.Options{Dir: dir, Args: []string{"-DV"}})
	c := wire.Ready(t, s.Addr())
	c.Send("SUB a 1\r\n")
	payload := strings.Repeat("x", 1000)
	for range 200 {
		c.Send(wire.Pub("a", payload))
		c.Expect(wire.Msg("a", "1", payload))
	}
	s.WaitFor("cannot write the log: write server.log: no space left on device")
	// What an operator does then.
	if err := os.Truncate(s.Path("server.log"), 0); err != nil {
		t.Fatal(err)
	}
	s.WaitForFile("server.log", "The log could not be written for ")
	c.Sync()
	if code := s.Stop(); code != 0 {
		t.Errorf("exit %d", code)
	}
}
