package program

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/auth-drivers/nkey"
	"github.com/trellismq/trellis/auth-drivers/tlsmap"
	"github.com/trellismq/trellis/auth-drivers/token"
	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/transcript"
)

var drivers = module.Module{Name: "drivers", Drivers: host.Drivers{
	Auth: []auth.Driver{nkey.Driver{}, tlsmap.Driver{}, userpass.Driver{}, token.Driver{}},
}}

// modules are those of the program under test.
var modules = []module.Module{drivers, streams.Module(), jetstream.Module()}

// process is a run of the program inside the test.
type process struct {
	t              *testing.T
	stdout, stderr *transcript.Transcript
	signals        chan os.Signal
	ended          chan int
	address        string
}

// launch runs the program.
func launch(t *testing.T, args ...string) *process {
	t.Helper()
	return launchWith(t, modules, args...)
}

// launchWith runs a program of other modules.
func launchWith(t *testing.T, modules []module.Module, args ...string) *process {
	t.Helper()
	p := &process{t: t, stdout: transcript.New(), stderr: transcript.New(), signals: make(chan os.Signal, 1), ended: make(chan int, 1)}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		p.ended <- Run(ctx, Process{
			Args: args, Environment: os.LookupEnv, Stdout: p.stdout, Stderr: p.stderr, Signals: p.signals,
		}, modules...)
		close(p.ended)
	}()
	t.Cleanup(func() {
		cancel()
		p.code()
	})
	return p
}

// execute runs the program to its end.
func execute(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	p := launch(t, args...)
	code = p.code()
	return code, p.stdout.String(), p.stderr.String()
}

// serve runs the program on a free port of this machine and returns when it is
// ready.
func serve(t *testing.T, args ...string) *process {
	t.Helper()
	p := launch(t, append([]string{"-a", "127.0.0.1", "-p", "-1"}, args...)...)
	p.waitFor(regexp.MustCompile("Server is ready\n"))
	p.address = listening(p.stderr.String())
	return p
}

// listening returns the address that a log says clients are awaited at.
func listening(log string) string {
	m := regexp.MustCompile(`Listening for client connections on (\S+)`).FindStringSubmatch(log)
	if m == nil {
		return ""
	}
	return m[1]
}

// waitFor waits until standard error matches.
func (p *process) waitFor(pattern *regexp.Regexp) {
	p.t.Helper()
	deadline := time.After(transcript.Patience)
	for {
		text, grown := p.stderr.Now()
		if pattern.MatchString(text) {
			return
		}
		select {
		case <-grown:
		case code, ok := <-p.ended:
			if ok {
				p.ended <- code
			}
			if text := p.stderr.String(); !pattern.MatchString(text) {
				p.t.Fatalf("ended without %q:\n%s", pattern, text)
			}
			return
		case <-deadline:
			p.t.Fatalf("no %q within %v:\n%s", pattern, transcript.Patience, text)
		}
	}
}

// code returns the exit code of a program that ends by itself.
func (p *process) code() int {
	p.t.Helper()
	select {
	case code := <-p.ended:
		return code
	case <-time.After(transcript.Patience):
		p.t.Fatalf("did not end within %v:\n%s", transcript.Patience, p.stderr)
		return 0
	}
}

// stop ends the program by a signal.
func (p *process) stop(s os.Signal) int {
	p.t.Helper()
	p.signals <- s
	return p.code()
}

// connect opens a connection, so that there is something to log.
func (p *process) connect() net.Conn {
	p.t.Helper()
	conn, err := net.DialTimeout("tcp", p.address, transcript.Patience)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { conn.Close() })
	return conn
}

// write makes a file in a directory of its own.
func write(t *testing.T, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "test.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// expect fails unless a finished run went as it should; text is a part of
// standard error.
func expect(t *testing.T, wantCode int, text string, args ...string) {
	t.Helper()
	code, _, stderr := execute(t, args...)
	if code != wantCode || !strings.Contains(stderr, text) {
		t.Errorf("%q: exit %d, want %d; stderr %q, want %q", args, code, wantCode, stderr, text)
	}
}
