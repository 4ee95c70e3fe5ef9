//go:build integration

package configuration

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

var stamped = regexp.MustCompile(`^\[\d+\] \d{4}/\d\d/\d\d \d\d:\d\d:\d\d\.\d{6} \[(INF|DBG|WRN|ERR|FTL|TRC)\] `)

// logTo runs the program with its log in a file of its working directory.
func logTo(t *testing.T, name string, o server.Options) *server.Server {
	t.Helper()
	o.Args = append(o.Args, "-l", name)
	s := server.Launch(t, o)
	s.Ready(name)
	return s
}

// syslogd takes the datagrams of a syslog.
func syslogd(t *testing.T) *net.UDPConn {
	t.Helper()
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// receive reads datagrams until one contains text, and returns all of them.
func receive(t *testing.T, conn *net.UDPConn, text string) []string {
	t.Helper()
	if err := conn.SetReadDeadline(time.Now().Add(server.Patience)); err != nil {
		t.Fatal(err)
	}
	var all []string
	datagram := make([]byte, 1<<16)
	for {
		n, err := conn.Read(datagram)
		if err != nil {
			t.Fatalf("no %q: %v; received %q", text, err, all)
		}
		all = append(all, string(datagram[:n]))
		if strings.Contains(all[len(all)-1], text) {
			return all
		}
	}
}

func TestLogs(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #88 log line format", func(t *testing.T) {
		onStderr := server.Start(t, server.Options{Args: []string{"-DV"}})
		inFile := logTo(t, "server.log", server.Options{Args: []string{"-DV"}})
		for _, s := range []*server.Server{onStderr, inFile} {
			wire.Ready(t, s.Addr())
			s.Stop()
			if out := s.Stdout(); out != "" {
				t.Errorf("stdout has %q", out)
			}
		}
		if text := inFile.Stderr(); text != "" {
			t.Errorf("stderr has %q", text)
		}
		for _, text := range []string{onStderr.Stderr(), inFile.WaitForFile("server.log", "Server Exiting..")} {
			for line := range strings.Lines(text) {
				if !stamped.MatchString(line) || strings.Contains(line, "\x1b") {
					t.Errorf("line %q", line)
				}
			}
			if !strings.Contains(text, "[TRC]") || !strings.Contains(text, "[DBG]") {
				t.Errorf("neither debugging nor trace lines in\n%s", text)
			}
		}
	})
	t.Run("spec 02 #90 fatal log lines exit with code 1", func(t *testing.T) {
		taken := server.Start(t, server.Options{})
		want := "Error listening on port: " + taken.Addr() + `, "listen tcp`
		fails := func(args ...string) *server.Server {
			s := server.Launch(t, server.Options{Listen: taken.Addr(), Args: args})
			if code := s.Wait(); code != 1 {
				t.Errorf("%q: exit %d", args, code)
			}
			return s
		}
		fails().WaitForAt("FTL", want)
		fails("-l", "server.log").WaitForFile("server.log", "[FTL] "+want)
		if text := fails("--log_format", "json").Stderr(); !strings.Contains(text, `"level":"FATAL","msg":"Error listening on port: `) {
			t.Errorf("logged\n%s", text)
		}
		conn := syslogd(t)
		fails("-r", "udp://"+conn.LocalAddr().String())
		all := receive(t, conn, want)
		if last := all[len(all)-1]; !strings.HasPrefix(last, "<2>") {
			t.Errorf("received %q", last)
		}
	})
	t.Run("formats", func(t *testing.T) {
		s := server.Launch(t, server.Options{Config: "log_format: json\nlog_file: server.log\nlogtime_utc: true\n", Args: []string{"-DV"}})
		s.WaitForFile("server.log", "Server is ready")
		s.Stop()
		for line := range strings.Lines(s.WaitForFile("server.log", "Server Exiting..")) {
			var object struct {
				Time       time.Time
				Level, Msg string
				PID        int
			}
			if err := json.Unmarshal([]byte(line), &object); err != nil || object.PID != s.PID() || object.Time.Location() != time.UTC || object.Msg == "" {
				t.Errorf("%v: line %q", err, line)
			}
		}
		wrong := server.Launch(t, server.Options{Config: "log_format: xml\n"})
		if code := wrong.Wait(); code != 1 || !strings.Contains(wrong.Stderr(), "server.conf:1:0: log_format must be 'text' or 'json'") {
			t.Errorf("exit %d, stderr %q", code, wrong.Stderr())
		}
	})
	t.Run("spec 02 #118 unusable log destination is reported", func(t *testing.T) {
		for args, want := range map[string]string{
			"-l no/server.log":       `^\d{4}/\d\d/\d\d \d\d:\d\d:\d\d\.\d{6} error opening file: open no/server.log: .*\n$`,
			"-r ftp://127.0.0.1:1":   `^\d{4}/\d\d/\d\d \d\d:\d\d:\d\d\.\d{6} error invalid network type: "ftp"\n$`,
			"-r tcp://127.0.0.1:1":   `^\d{4}/\d\d/\d\d \d\d:\d\d:\d\d\.\d{6} error connecting to syslog: "dial tcp 127.0.0.1:1: .*"\n$`,
			"-s tcp://127.0.0.1:1":   `^\d{4}/\d\d/\d\d \d\d:\d\d:\d\d\.\d{6} error connecting to syslog: "dial tcp 127.0.0.1:1: .*"\n$`,
			"-r unix:///no/such/log": `^\d{4}/\d\d/\d\d \d\d:\d\d:\d\d\.\d{6} error connecting to syslog: "dial unix.*"\n$`,
		} {
			s := server.Launch(t, server.Options{Args: strings.Fields(args)})
			if code := s.Wait(); code != 1 || !regexp.MustCompile(want).MatchString(s.Stderr()) {
				t.Errorf("%s: exit %d, stderr %q", args, code, s.Stderr())
			}
		}
	})
}

func TestRotation(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #91 log rotation by size", func(t *testing.T) {
		const limit, keep = 3000, 3
		s := logTo(t, "server.log", server.Options{
			Config: fmt.Sprintf("debug: true\nlogfile_size_limit: %d\nlogfile_max_num: %d\n", limit, keep),
		})
		stamp := regexp.MustCompile(`^server\.log\.\d{4}\.\d\d\.\d\d\.\d\d\.\d\d\.\d\d\.\d{9}$`)
		backups := func() (names []string) {
			entries, err := os.ReadDir(s.Path("."))
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range entries {
				if stamp.MatchString(e.Name()) {
					names = append(names, e.Name())
				} else if e.Name() != "server.log" && e.Name() != "server.conf" {
					t.Errorf("there is a file %s", e.Name())
				}
			}
			return names
		}
		for range 60 {
			c := wire.Open(t, s.Addr())
			c.Close()
		}
		s.WaitForFile("server.log", "Purged log file \"server.log.")
		if s.Stop() != 0 {
			t.Error("the program did not end well")
		}
		names := backups()
		if len(names) != keep-1 {
			t.Errorf("backups %q", names)
		}
		for _, name := range names {
			text := s.WaitForFile(name, "\n")
			last := strings.LastIndex(strings.TrimSuffix(text, "\n"), "\n") + 1
			if len(text) <= limit || last > limit || !stamped.MatchString(text) {
				t.Errorf("%s: %d bytes, %d without the last line", name, len(text), last)
			}
		}
		newest := filepath.Join(".", names[len(names)-1])
		if text := s.WaitForFile("server.log", "\n"); !strings.Contains(text[:strings.Index(text, "\n")], `[INF] Rotated log, backup saved as "`+newest+`"`) {
			t.Errorf("the file begins with %.200q, want that %s was rotated", text, newest)
		}
	})
	t.Run("a large file at the start", func(t *testing.T) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "server.log"), []byte(strings.Repeat("x", 1<<20)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		s := logTo(t, "server.log", server.Options{Dir: dir, Args: []string{"--log_size_limit", "1000000"}})
		names, err := filepath.Glob(filepath.Join(dir, "server.log.*"))
		if err != nil || len(names) != 1 {
			t.Fatalf("backups %q, %v", names, err)
		}
		if text := s.WaitForFile(filepath.Base(names[0]), "Rotating logfile...\n"); !strings.HasSuffix(text, "[INF] Rotating logfile...\n") {
			t.Errorf("the backup ends with %q", text[1<<20:])
		}
	})
}

// The destination fails, the program does not (logging, faults).
func TestLogsThatFail(t *testing.T) {
	t.Parallel()
	t.Run("a full disk", func(t *testing.T) {
		if _, err := os.Stat("/dev/full"); err != nil {
			t.Skip("there is no /dev/full")
		}
		s := server.Launch(t, server.Options{Args: []string{"-DV", "-l", "/dev/full", "--ports_file_dir", "."}})
		s.WaitFor("cannot write the log: write /dev/full: no space left on device")
		addr := portsOf(t, s).client(t)
		c := wire.Ready(t, addr)
		c.Send("SUB a 1\r\n")
		for range 1000 {
			c.Send(wire.Pub("a", "hello"))
		}
		for range 1000 {
			c.Expect(wire.Msg("a", "1", "hello"))
		}
		if code := s.Stop(); code != 0 {
			t.Errorf("exit %d", code)
		}
		if strings.Count(s.Stderr(), "\n") != 1 {
			t.Errorf("stderr has\n%s", s.Stderr())
		}
	})
	t.Run("a directory that vanishes", func(t *testing.T) {
		if runtime.GOOS == "windows" {
			t.Skip("an open file cannot be deleted here")
		}
		dir := t.TempDir()
		logs := filepath.Join(dir, "logs")
		if err := os.Mkdir(logs, 0o700); err != nil {
			t.Fatal(err)
		}
		s := logTo(t, "logs/server.log", server.Options{Dir: dir, Args: []string{"-D"}})
		if err := os.RemoveAll(logs); err != nil {
			t.Fatal(err)
		}
		c := wire.Ready(t, s.Addr())
		s.WaitFor("cannot write the log: error opening file: open logs/server.log: no such file or directory")
		c.Sync()
		if err := os.Mkdir(logs, 0o700); err != nil {
			t.Fatal(err)
		}
		text := s.WaitForFile("logs/server.log", "The log could not be written for ")
		if !strings.Contains(text, "[DBG] "+c.TCP().LocalAddr().String()) {
			t.Errorf("what was logged meanwhile is not in\n%s", text)
		}
		c.Sync()
	})
	t.Run("a syslog that is gone", func(t *testing.T) {
		l, err := net.Listen("tcp", freeport.Addr(t))
		if err != nil {
			t.Fatal(err)
		}
		s := server.Launch(t, server.Options{Args: []string{"-D", "-r", "tcp://" + l.Addr().String(), "--ports_file_dir", "."}})
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		addr := portsOf(t, s).client(t)
		l.Close()
		conn.Close()
		for range 3 {
			wire.Ready(t, addr)
		}
		s.WaitFor(`cannot write the log: error connecting to syslog: "dial tcp ` + l.Addr().String())
		if code := s.Stop(); code != 0 {
			t.Errorf("exit %d", code)
		}
		if strings.Count(s.Stderr(), "\n") != 1 {
			t.Errorf("stderr has\n%s", s.Stderr())
		}
	})
}
