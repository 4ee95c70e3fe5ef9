//go:build integration

package scenarios

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestCompleteSample(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 6 the complete sample file", func(t *testing.T) {
		inBothForms(t, howto.Follow(t, 6), func(t *testing.T, d *howto.Dir) {
			check := server.Launch(t, d.Server("-t -c"))
			if code := check.Wait(); code != 0 || check.Stdout() != "" {
				t.Errorf("exit code %d, stdout %q", code, check.Stdout())
			}
			d.Check("-t -c", strings.Replace(check.Stderr(), "full.toml", "full.conf", 1))
			if files, err := os.ReadDir(d.Path); err != nil || len(files) != 1 {
				t.Errorf("the check left files: %v, %v", files, err)
			}

			s := server.Launch(t, d.Server("logs to broker.log"))
			s.Ready("broker.log")
			if s.Addr() != "localhost:"+d.Port("4242") {
				t.Errorf("the program listens on %s", s.Addr())
			}
			natsgo.Flush(t, natsgo.Connect(t, s.URL("derek:T0pS3cr3t")))
			t.Run("monitoring", func(t *testing.T) { sampleVarz(t, s, d.Port("8222")) })
			t.Run("limits", func(t *testing.T) { sampleLimits(t, s) })
			t.Run("log", func(t *testing.T) { sampleLog(t, s) })
			s.Kill()
			if err := os.Remove(s.Path("broker.log")); err != nil {
				t.Fatal(err)
			}

			s = server.Launch(t, d.Server("-T"))
			s.Ready("broker.log")
			if s.Addr() != "localhost:"+d.Port("4299") {
				t.Errorf("with -p the program listens on %s", s.Addr())
			}
			stamped := regexp.MustCompile(`^\[\d+\] \d{4}/\d\d/\d\d `)
			if first := s.WaitForFile("broker.log", "\n"); !stamped.MatchString(first) {
				t.Errorf("with -T the log has %q", first)
			}
		})
	})
}

func sampleVarz(t *testing.T, s *server.Server, monitorPort string) {
	s.WaitForFile("broker.log", "Starting http monitor on localhost:"+monitorPort)
	v := document(t, "http://localhost:"+monitorPort+"/varz", nil)
	for name, want := range map[string]any{
		"host": "localhost", "max_connections": 100.0, "max_control_line": 512.0, "max_payload": 65536.0,
		"write_deadline": 2e9, "auth_timeout": 1.0,
	} {
		if v[name] != want {
			t.Errorf("%s is %v, want %v", name, v[name], want)
		}
	}
	if _, port, err := net.SplitHostPort(s.Addr()); err != nil || fmt.Sprint(v["port"]) != port {
		t.Errorf("port %v of %s (%v)", v["port"], s.Addr(), err)
	}
}

func sampleLimits(t *testing.T, s *server.Server) {
	// One of the hundred connections is the caller's.
	var conns []*wire.Conn
	for range 99 {
		conns = append(conns, admits(t, s, login("derek", "T0pS3cr3t")))
	}
	wire.Open(t, s.Addr()).ExpectFatal("maximum connections exceeded")
	s.WaitForFile("broker.log", " - maximum connections exceeded\n")
	for _, c := range conns {
		c.Sync()
	}
	long, large := conns[0], conns[1]
	if got := long.Info()["max_payload"]; got != 65536.0 {
		t.Errorf("max_payload is %v", got)
	}
	long.Send(fmt.Sprintf("SUB %s 1\r\n", strings.Repeat("x", 510)))
	long.Sync()
	long.Send(fmt.Sprintf("SUB %s 2\r\n", strings.Repeat("x", 511)))
	long.ExpectFatal("maximum control line exceeded")
	large.Send(wire.Pub("a", strings.Repeat("x", 65536)))
	large.Sync()
	large.Send("PUB a 65537\r\n")
	large.ExpectFatal("Maximum Payload Violation")
	s.WaitForFile("broker.log", "maximum payload exceeded: 65537 vs 65536\n")
}

func sampleLog(t *testing.T, s *server.Server) {
	text := s.WaitForFile("broker.log", "<<- [CONNECT ")
	form := regexp.MustCompile(fmt.Sprintf(`^\[%d\] \[(INF|ERR|WRN|TRC)\] `, s.PID()))
	for line := range strings.Lines(text) {
		if !form.MatchString(line) {
			t.Errorf("the log has %q", line)
		}
	}
	if strings.Contains(text, "T0pS3cr3t") {
		t.Errorf("the log shows a password:\n%s", text)
	}
	if s.Stderr() != "" {
		t.Errorf("stderr has %q", s.Stderr())
	}
	if pid, err := os.ReadFile(s.Path("broker.pid")); err != nil || string(pid) != strconv.Itoa(s.PID()) {
		t.Errorf("%v, the pid file holds %q", err, pid)
	}
}
