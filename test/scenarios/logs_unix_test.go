//go:build unix

package scenarios

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/server"
	"github.com/trellismq/trellis/test/wire"
)

var quiet = file{name: "quiet",
	conf: "debug: false, trace: true, logtime: false, log_file: \"./f.log\"\n",
	toml: "debug = false\ntrace = true\nlogtime = false\nlog_file = \"./f.log\"\n",
}

func TestLogs(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 9 log destinations and rotation", func(t *testing.T) {
		t.Run("file and rotation", logMovedAway)
		t.Run("without time", logWithoutTime)
		t.Run("syslog", logToSyslog)
		t.Run("a session", sessionInTheLog)
	})
}

func logMovedAway(t *testing.T) {
	s := server.Launch(t, server.Options{Args: []string{"-DV", "-m", "-1", "-l", "broker.log", "-P", "broker.pid"}})
	s.Ready("broker.log")
	c := wire.Ready(t, s.Addr())
	if pid, err := os.ReadFile(s.Path("broker.pid")); err != nil || string(pid) != strconv.Itoa(s.PID()) {
		t.Errorf("%v, the pid file holds %q", err, pid)
	}
	s.WaitForFile("broker.log", c.TCP().LocalAddr().String()+" - cid:")
	if s.Stderr() != "" {
		t.Errorf("stderr has %q", s.Stderr())
	}
	moves := map[string]func(){
		"kill": func() {
			if err := os.Rename(s.Path("broker.log"), s.Path("broker.log.1")); err != nil {
				t.Fatal(err)
			}
			s.Signal(syscall.SIGUSR1)
		},
		"logrotate": func() { logrotate(t, s) },
		"--signal": func() {
			if err := os.Rename(s.Path("broker.log"), s.Path("broker.log.1")); err != nil {
				t.Fatal(err)
			}
			sent := server.Launch(t, server.Options{Listen: "none", Args: []string{"--signal", "reopen=" + s.Path("broker.pid")}})
			if code := sent.Wait(); code != 0 {
				t.Errorf("--signal: exit %d, %s", code, sent.Stderr())
			}
		},
	}
	for name, move := range moves {
		move()
		text := s.WaitForFile("broker.log", "File log re-opened")
		if first, _, _ := strings.Cut(text, "\n"); !strings.HasSuffix(first, "[INF] File log re-opened") {
			t.Errorf("%s: the new file begins with %q", name, first)
		}
		c.Sync()
		s.WaitForFile("broker.log", c.TCP().LocalAddr().String()+" - cid:")
	}
}

// logrotate rotates the log as an operator's configuration does, by a shell where there is no logrotate.
func logrotate(t *testing.T, s *server.Server) {
	t.Helper()
	signal := fmt.Sprintf("kill -USR1 $(cat %s)", s.Path("broker.pid"))
	cmd := exec.Command("sh", "-c", fmt.Sprintf("mv %s %s && %s", s.Path("broker.log"), s.Path("broker.log.1"), signal))
	if program, err := exec.LookPath("logrotate"); err == nil {
		s.Write("rotate.conf", fmt.Sprintf("%s {\n  rotate 3\n  nocreate\n  postrotate\n    %s\n  endscript\n}\n", s.Path("broker.log"), signal))
		cmd = exec.Command(program, "--force", "--state", s.Path("rotate.state"), s.Path("rotate.conf"))
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v: %s", cmd, err, out)
	}
}

func logWithoutTime(t *testing.T) {
	bare := func(text string) {
		t.Helper()
		for line := range strings.Lines(text) {
			if !regexp.MustCompile(`^\[\d+\] \[(INF|TRC)\] `).MatchString(line) {
				t.Errorf("line %q", line)
			}
		}
	}
	for _, args := range [][]string{{"-T=false"}, {"-T", "false"}} {
		bare(server.Start(t, server.Options{Args: args}).Stderr())
	}
	quiet.in(t, func(t *testing.T, o server.Options) {
		s := server.Launch(t, o)
		s.Ready("f.log")
		wire.Ready(t, s.Addr()).Close()
		bare(s.WaitForFile("f.log", "<<- [CONNECT "))
	})
}

func logToSyslog(t *testing.T) {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(server.Patience)); err != nil {
		t.Fatal(err)
	}
	address := conn.LocalAddr().String()
	datagram := make([]byte, 1<<16)
	for _, args := range [][]string{{"-r", "udp://" + address}, {"-s", "udp://" + address}, {"-r", "syslog://" + address}} {
		s := server.Launch(t, server.Options{Args: args})
		form := regexp.MustCompile(fmt.Sprintf(`^<5>\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\S* \S+ \S+\[%d\]: [^\[]`, s.PID()))
		for ready := false; !ready; {
			n, err := conn.Read(datagram)
			if err != nil {
				t.Fatal(err)
			}
			message := string(datagram[:n])
			if !form.MatchString(message) || strings.Count(message, "\n") != 1 || !strings.HasSuffix(message, "\n") {
				t.Errorf("%q: received %q", args, message)
			}
			ready = strings.HasSuffix(message, ": Server is ready\n")
		}
		s.Kill() // what it would say at its end is not for the next one
		if s.Stderr() != "" {
			t.Errorf("%q: stderr has %q", args, s.Stderr())
		}
	}
}

func sessionInTheLog(t *testing.T) {
	s := server.Start(t, server.Options{Args: []string{"-DV", "--user", "a", "--pass", "s3cr3t"}})
	c := admits(t, s, login("a", "s3cr3t"))
	c.Send("SUB foo 1\r\n", "UNSUB 1 2\r\n", wire.Pub("foo", "one"), wire.Pub("foo", "three"))
	c.Expect(wire.Msg("foo", "1", "one"), wire.Msg("foo", "1", "three"))
	c.Close()
	address := c.TCP().LocalAddr().String()
	s.WaitForAt("DBG", "Client connection closed: Client Closed")
	prefix := regexp.MustCompile(`^` + regexp.QuoteMeta(address) + ` - (cid:\d+) - `)
	var got []string
	ids := make(map[string]bool)
	for _, line := range s.Log() {
		if m := prefix.FindStringSubmatch(line.Text); m != nil {
			ids[m[1]] = true
			got = append(got, "["+line.Level+"] "+line.Text)
		}
	}
	if len(ids) != 1 {
		t.Errorf("the connection is called %v", ids)
	}
	next := 0
	for _, want := range []string{
		`^\[DBG\] .* - Client connection created$`,
		`^\[TRC\] .* - <<- \[CONNECT \{.*"pass":"\[REDACTED\]".*\}\]$`,
		`^\[TRC\] .* - <<- \[SUB foo 1\]$`,
		`^\[TRC\] .* - <<- \[UNSUB 1 2\]$`,
		`^\[DBG\] .* - Deferring actual UNSUB\(1\): 2 max, 0 received$`,
		`^\[TRC\] .* - ->> \[MSG foo 1 3\]$`,
		`^\[TRC\] .* - ->> \[MSG foo 1 5\]$`,
		`^\[TRC\] .* - <-> \[DELSUB 1\]$`,
		`^\[DBG\] .* - Client connection closed: Client Closed$`,
	} {
		for next < len(got) && !regexp.MustCompile(want).MatchString(got[next]) {
			next++
		}
		if next++; next > len(got) {
			t.Fatalf("no %s in its place; the lines of the connection:\n%s", want, strings.Join(got, "\n"))
		}
	}
	hides(t, s, "s3cr3t")
}
