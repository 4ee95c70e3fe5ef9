package program

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/transcript"
)

var stamped = regexp.MustCompile(`^\[\d+\] \d{4}/\d\d/\d\d \d\d:\d\d:\d\d\.\d{6} \[(INF|DBG|WRN|ERR|FTL|TRC)\] `)

// levels runs a server, lets a client come and go, and tells what was logged.
func levels(t *testing.T, args ...string) (debug, trace, stamps bool) {
	t.Helper()
	p := serve(t, args...)
	nc, err := nats.Connect(p.address, nats.Timeout(transcript.Patience))
	if err != nil {
		t.Fatal(err)
	}
	nc.Close()
	if code := p.stop(syscall.SIGTERM); code != exitOK {
		t.Errorf("exit %d", code)
	}
	log := p.stderr.String()
	return strings.Contains(log, "[DBG]"), strings.Contains(log, "[TRC]"), stamped.MatchString(log)
}

func TestLog(t *testing.T) {
	t.Run("spec 02 #88 log line format", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "server.log")
		for _, args := range [][]string{{"-DV"}, {"-DV", "-l", path}} {
			p := launch(t, append([]string{"-a", "127.0.0.1", "-p", "-1"}, args...)...)
			log := func() string { return p.stderr.String() }
			if len(args) > 1 {
				log = func() string { text, _ := os.ReadFile(path); return string(text) }
			}
			p.stop(os.Interrupt)
			text := log()
			if !strings.HasSuffix(text, "Server Exiting..\n") || strings.Contains(text, "\x1b") {
				t.Errorf("%q: logged\n%q", args, text)
			}
			for line := range strings.Lines(text) {
				if !stamped.MatchString(line) {
					t.Errorf("%q: line %q", args, line)
				}
			}
			if len(args) > 1 && p.stderr.String() != "" {
				t.Errorf("%q: stderr %q", args, p.stderr)
			}
			if p.stdout.String() != "" {
				t.Errorf("%q: stdout %q", args, p.stdout)
			}
		}
	})
	t.Run("spec 02 #89 log time options", func(t *testing.T) {
		if _, _, stamps := levels(t, "-T=false"); stamps {
			t.Error("time stamps though they are switched off")
		}
	})
	t.Run("spec 02 #90 fatal log lines exit with code 1", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "server.log")
		if code, _, stderr := execute(t, "-a", "127.0.0.1", "-p", "70000"); code != exitFailed || !strings.Contains(stderr, "[FTL] Error listening on port: 127.0.0.1:70000") {
			t.Errorf("exit %d, logged\n%s", code, stderr)
		}
		code, _, _ := execute(t, "-a", "127.0.0.1", "-p", "70000", "-l", path)
		text, err := os.ReadFile(path)
		if err != nil || code != exitFailed || !strings.Contains(string(text), "[FTL] Error listening on port: 127.0.0.1:70000") {
			t.Errorf("exit %d, %v, logged\n%s", code, err, text)
		}
	})
}

func TestLogFileThatCannotBeOpened(t *testing.T) {
	code, stdout, stderr := execute(t, "-l", filepath.Join(t.TempDir(), "no", "server.log"))
	want := regexp.MustCompile(`^\d{4}/\d\d/\d\d \d\d:\d\d:\d\d\.\d{6} error opening file: open .*\n$`)
	if code != exitFailed || stdout != "" || !want.MatchString(stderr) {
		t.Errorf("exit %d, stdout %q, stderr %q", code, stdout, stderr)
	}
}
