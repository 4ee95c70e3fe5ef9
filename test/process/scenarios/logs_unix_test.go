//go:build integration && unix

package scenarios

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestLogs(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 9 log destinations and rotation", func(t *testing.T) {
		doc := howto.Follow(t, 9)
		trial(logMovedAway).with(t, "file and rotation", doc, nil)
		trial(logToSyslog).with(t, "syslog", doc, nil)
		trial(sessionInTheLog).with(t, "a session", doc, nil)
		inBothForms(t, doc, logWithoutTime)
	})
}

func logMovedAway(t *testing.T, d *howto.Dir) {
	s := server.Launch(t, d.Server("-l broker.log"))
	s.Ready("broker.log")
	c := wire.Ready(t, s.Addr())
	if pid, err := os.ReadFile(s.Path("broker.pid")); err != nil || string(pid) != strconv.Itoa(s.PID()) {
		t.Errorf("%v, the pid file holds %q", err, pid)
	}
	s.WaitForFile("broker.log", c.TCP().LocalAddr().String()+" - cid:")
	if s.Stderr() != "" {
		t.Errorf("stderr has %q", s.Stderr())
	}
	d.Relocate("/srv/broker", d.Path)
	d.Save("rotate.conf")
	for _, name := range []string{"kill -USR1", "--signal reopen", "logrotate"} {
		d.Run(name)
		text := s.WaitForFile("broker.log", "File log re-opened")
		if first, _, _ := strings.Cut(text, "\n"); !strings.HasSuffix(first, "[INF] File log re-opened") {
			t.Errorf("%s: the new file begins with %q", name, first)
		}
		c.Sync()
		s.WaitForFile("broker.log", c.TCP().LocalAddr().String()+" - cid:")
	}
}

func logWithoutTime(t *testing.T, d *howto.Dir) {
	bare := func(text string) {
		t.Helper()
		for line := range strings.Lines(text) {
			if !regexp.MustCompile(`^\[\d+\] \[(INF|TRC)\] `).MatchString(line) {
				t.Errorf("line %q", line)
			}
		}
	}
	flagged := d.Start("-T=false")
	bare(flagged.Stderr())
	flagged.Stop()
	bare(server.Start(t, server.Options{Args: []string{"-T", "false"}}).Stderr())
	s := server.Launch(t, d.Server("quiet.conf"))
	s.Ready("f.log")
	wire.Ready(t, s.Addr()).Close()
	bare(s.WaitForFile("f.log", "<<- [CONNECT "))
}

func logToSyslog(t *testing.T, d *howto.Dir) {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(server.Patience)); err != nil {
		t.Fatal(err)
	}
	d.Relocate("127.0.0.1:5140", conn.LocalAddr().String())
	datagram := make([]byte, 1<<16)
	for _, args := range []string{"-r udp:", "-s udp:", "-r syslog:"} {
		s := server.Launch(t, d.Server(args))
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

func sessionInTheLog(t *testing.T, d *howto.Dir) {
	s := d.Start("--user a")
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
