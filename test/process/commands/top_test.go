//go:build integration && unix

package commands

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// monitored starts a server with monitoring and returns the port of it.
func monitored(t *testing.T) (s *server.Server, port string) {
	t.Helper()
	s = server.Start(t, server.Options{Args: []string{"-m", "-1"}})
	const monitor = "Starting http monitor on 127.0.0.1:"
	return s, strings.TrimPrefix(s.WaitFor(monitor).Text, monitor)
}

// traffic makes two connections: one with two subscriptions that received three
// messages, and one that published them.
func traffic(t *testing.T, s *server.Server) {
	t.Helper()
	reader := natsgo.Connect(t, s.URL(""), nats.Name("reader"))
	orders := natsgo.Subscribe(t, reader, "orders.>")
	natsgo.Subscribe(t, reader, "invoices.*")
	writer := natsgo.Connect(t, s.URL(""), nats.Name("writer\x1b[31m"))
	for range 3 {
		natsgo.Publish(t, writer, "orders.new", strings.Repeat("x", 1024))
		if _, err := orders.NextMsg(natsgo.Patience); err != nil {
			t.Fatal(err)
		}
	}
}

var orders = []string{
	"cid", "start", "subs", "pending", "msgs_to", "msgs_from", "bytes_to", "bytes_from", "last", "idle", "uptime", "rtt",
}

func TestTop(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	t.Run("spec 10 scenario 11 watching a server live", func(t *testing.T) {
		d := howto.Follow(t, 11).Dir(t)
		traffic(t, d.Start("trellis -m 8222"))
		port := d.Port("8222")
		d.Run("-sort subs")
		snapshot, refreshes, live := d.Run("nats-top"), d.Args("-r 3"), d.Args("127.0.0.1 -m 8222")
		t.Run("snapshot", func(t *testing.T) { topSnapshot(t, port, snapshot) })
		t.Run("refreshes", func(t *testing.T) {
			r := run(t, refreshes...).expect(t, succeeds)
			if n := strings.Count(r.stdout, "NATS server version"); n != 3 {
				t.Errorf("%d snapshots:\n%s", n, r.stdout)
			}
		})
		t.Run("sort", func(t *testing.T) {
			for _, order := range orders {
				run(t, "top", "-s", "127.0.0.1", "-m", port, "-o", "-", "-sort", order).expect(t, succeeds, "reader", "writer")
			}
			for order, first := range map[string]string{"subs": "reader", "msgs_from": "writer", "bytes_to": "reader"} {
				r := run(t, "top", "-s", "127.0.0.1", "-m", port, "-o", "-", "-sort", order, "-n", "1").expect(t, succeeds, "Connections: 1 of 2", first)
				if strings.Contains(r.stdout, "reader") == strings.Contains(r.stdout, "writer") {
					t.Errorf("%s:\n%s", order, r.stdout)
				}
			}
		})
		t.Run("keys", func(t *testing.T) { topKeys(t, live) })
		t.Run("unreachable", func(t *testing.T) {
			run(t, "top", "-s", "127.0.0.1", "-m", "1").expect(t, fails, "trellis: cannot reach the monitoring port of http://127.0.0.1:1: ")
			r := run(t, "top", "-s", "http://ann:s3cr3t@127.0.0.1:1").expect(t, fails, "cannot reach the monitoring port of http://127.0.0.1:1: ")
			if strings.Contains(r.stderr, "s3cr3t") {
				t.Errorf("a password is shown: %s", r.stderr)
			}
			term := command{args: []string{"top", "-s", "127.0.0.1", "-m", "1"}}.open(t)
			term.waitFor(0, "cannot reach the monitoring")
			if code := term.code(); code != fails {
				t.Errorf("exit code %d", code)
			}
		})
	})
}

// topSnapshot compares what -o prints.
func topSnapshot(t *testing.T, port, snapshot string) {
	for _, form := range []string{
		`(?m)^NATS server version \d+\.\d+\.\d+ \(uptime: \w+\)`,
		`(?m)^Server:\n  Load: CPU:  [\d.]+%  Memory: [\d.]+M  Slow Consumers: 0$`,
		`(?m)^  In:   Msgs: 3  Bytes: 3\.0K  Msgs/Sec: 0\.0  Bytes/Sec: 0$`,
		`(?m)^  Out:  Msgs: 3  Bytes: 3\.0K  Msgs/Sec: 0\.0  Bytes/Sec: 0$`,
		`(?m)^Connections: 2$`,
		`(?m)^  HOST +CID +NAME +SUBS +PENDING +MSGS_TO +MSGS_FROM +BYTES_TO +BYTES_FROM +LANG +VERSION +UPTIME +LAST ACTIVITY +SUBSCRIPTIONS$`,
		`(?m)^  127\.0\.0\.1:\d+ +\d+ +reader +2 +0 +3 +0 +3\.0K +0 +go +[\d.]+ +\w+ +20\d\d-\d\d-\d\d \d\d:\d\d:\d\d +\S+, \S+$`,
		`(?m)^  127\.0\.0\.1:\d+ +\d+ +writer\?\[31m +0 +0 +0 +3 +0 +3\.0K +go `,
	} {
		if !regexp.MustCompile(form).MatchString(snapshot) {
			t.Errorf("no %s in\n%s", form, snapshot)
		}
	}
	path := filepath.Join(t.TempDir(), "snapshot")
	if r := run(t, "top", "-s", "127.0.0.1", "-m", port, "-o", path, "-l", ",", "-b").expect(t, succeeds); r.stdout != "" {
		t.Errorf("printed %q", r.stdout)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(text), "\nHOST,CID,NAME,SUBS,") || !regexp.MustCompile(`(?m),reader,2,0,3,0,3072,0,go,`).Match(text) {
		t.Errorf("wrote\n%s", text)
	}
}

// topKeys types every key.
func topKeys(t *testing.T, args []string) {
	term := command{args: append(args, "-d", "3600")}.open(t)
	at := term.waitFor(0, `(?s)\x1b\[\?1049h.*Connections: 2.*LAST ACTIVITY\x1b`)
	for _, step := range []struct{ keys, shows string }{
		{"s", "SUBSCRIPTIONS(?s).*orders.>"},
		{"s", "LAST ACTIVITY\x1b"},
		{"o", `sort by \[cid\]: `},
		{"sx\x7fubs", `sort by \[cid\]: subs`},
		{"\r", `(?s)LAST ACTIVITY.*reader.*writer`},
		{"osize\r", `invalid order: size; valid are cid, `},
		{"n1", `limit   \[1024\]: 1`},
		{"\r", `(?s)Connections: 1 of 2.*reader`},
		{"n-\r", `invalid limit: -`},
		{"b", `Bytes: 3072`},
		{"?", `(?s)Command +Description.*q +Quit`},
		{"x", `Connections: 1 of 2`},
		{"o\x1b", `Connections: 1 of 2`},
	} {
		term.enter(step.keys)
		at = term.waitFor(at, step.shows)
	}
	term.enter("q")
	if code := term.code(); code != succeeds {
		t.Errorf("exit code %d", code)
	}
	term.waitFor(at, `\x1b\[\?25h\x1b\[\?1049l`)
}

// What is asked of the server, over TLS and below a path; and a server that goes
// away while it is watched, which is told and asked again.
func TestTopAsks(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	broken := false
	var asked []string
	site := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		asked = append(asked, r.URL.String())
		if broken {
			http.Error(w, "gone fishing", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, `{"version": "1.2.3", "num_connections": 7}`)
	}))
	site.Config.ErrorLog = log.New(io.Discard, "", 0)
	site.StartTLS()
	t.Cleanup(site.Close)
	port := site.URL[strings.LastIndexByte(site.URL, ':')+1:]
	ca := file(t, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: site.Certificate().Raw})))

	run(t, "top", "-s", "127.0.0.1", "-ms", port, "-o", "-").expect(t, fails, "certificate")
	run(t, "top", "-s", "127.0.0.1", "-ms", port, "-o", "-", "-k").expect(t, succeeds, "1.2.3")
	run(t, "top", "-s", site.URL+"/base/", "-cacert", ca, "-o", "-", "-n", "1", "-sort", "subs", "-u").expect(t, succeeds, "Connections: 7")
	mu.Lock()
	last := strings.Join(asked[len(asked)-2:], " ")
	mu.Unlock()
	if want := "/base/varz /base/connz?limit=1&sort=subs&subs=1"; last != want {
		t.Errorf("asked for %s, want %s", last, want)
	}

	term := command{args: []string{"top", "-s", "127.0.0.1", "-ms", port, "-k"}}.open(t)
	at := term.waitFor(0, "version 1.2.3")
	mu.Lock()
	broken = true
	mu.Unlock()
	at = term.waitFor(at, "returned 503 Service Unavailable: gone fishing")
	mu.Lock()
	broken = false
	mu.Unlock()
	term.waitFor(at, `Bytes/Sec: 0\x1b\[K\r\n\x1b\[K\r\n`)
	term.enter("\x03")
	if code := term.code(); code != succeeds {
		t.Errorf("exit code %d", code)
	}
}

// The program that Trellis stands in for, where it is installed.
func TestPublishedTop(t *testing.T) {
	testsize.FullOnly(t)
	t.Parallel()
	published, err := exec.LookPath("nats-top")
	if err != nil {
		t.Skip("NOT TESTED: the published nats-top, which is not installed")
	}
	s, port := monitored(t)
	traffic(t, s)
	for _, order := range orders {
		out, err := exec.Command(published, "-s", "127.0.0.1", "-m", port, "-o", "-", "-u", "-sort", order).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "reader") {
			t.Errorf("-sort %s: %v\n%s", order, err, out)
		}
	}
}
