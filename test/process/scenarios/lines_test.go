//go:build integration

package scenarios

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/wire"
)

// client is what a line about a connection begins with.
const client = `127\.0\.0\.1:\d+ - cid:\d+ - ("[^"]*" - )*`

// restricted lets u publish and subscribe to little.
const restricted = `debug: true
authorization { users: [ {user: u, password: p, permissions: {publish: ok, subscribe: ok}} ] }
`

// line is a row of the table of log lines: what is to be logged after what.
type line struct {
	event  string
	config string
	args   []string
	do     func(t *testing.T, s *server.Server)
	timed  func(t *testing.T, s *server.Server, clock *clocktest.Manual) // like do, on a virtual clock
	want   []string                                                      // patterns of "[LVL] text", in this order
}

var lines = []line{
	{event: "start", want: []string{
		`\[INF\] Starting ` + name, `\[INF\]   Version:  \S+`, `\[INF\] Listening for client connections on 127\.0\.0\.1:\d+`, `\[INF\] Server is ready`}},
	{event: "monitoring", args: []string{"-m", "-1"}, want: []string{
		`\[INF\] Starting http monitor on 127\.0\.0\.1:\d+`, `\[INF\] Server is ready`}},
	{event: "client accepted and gone", args: []string{"-D"},
		do: func(t *testing.T, s *server.Server) { wire.Ready(t, s.Addr()).Close() },
		want: []string{
			`\[DBG\] ` + client + `Client connection created`, `\[DBG\] ` + client + `Client connection closed: Client Closed`}},
	{event: "login refused, user", config: restricted,
		do:   func(t *testing.T, s *server.Server) { refuses(t, s, login("nobody", "x")) },
		want: []string{`\[ERR\] ` + client + `authentication error - User "nobody"`}},
	{event: "login refused, token", args: []string{"--auth", "t0ken"},
		do: func(t *testing.T, s *server.Server) {
			refuses(t, s, wire.Login(`"auth_token":"wr0ng"`))
			hides(t, s, "t0ken", "wr0ng")
		},
		want: []string{`\[ERR\] ` + client + `authentication error - Token "\[REDACTED\]"`}},
	{event: "login refused, nkey", config: restricted,
		do: func(t *testing.T, s *server.Server) {
			key, err := nkeys.CreateUser()
			if err != nil {
				t.Fatal(err)
			}
			public, err := key.PublicKey()
			if err != nil {
				t.Fatal(err)
			}
			refuses(t, s, wire.Login(fmt.Sprintf(`"nkey":%q,"sig":"c2ln"`, public)))
		},
		want: []string{`\[ERR\] ` + client + `authentication error - Nkey "U[A-Z2-7]+"`}},
	{event: "nothing offered", config: restricted,
		do:   func(t *testing.T, s *server.Server) { refuses(t, s, wire.Login()) },
		want: []string{`\[ERR\] ` + client + `authentication error`}},
	{event: "publish and subscribe refused", config: restricted,
		do: func(t *testing.T, s *server.Server) {
			c := admits(t, s, login("u", "p"))
			c.Send(wire.Pub("no", "x"), wire.PubReply("ok", "_R_.x", "x"), "SUB no 7\r\n", "SUB no q 8\r\n")
			for range 4 {
				c.Next()
			}
		},
		want: []string{
			`\[ERR\] ` + client + `Publish Violation - Subject "no"`, `\[ERR\] ` + client + `Publish Violation - Reply "_R_\.x"`,
			`\[ERR\] ` + client + `Subscription Violation - Subject "no", SID 7`,
			`\[ERR\] ` + client + `Subscription Violation - Subject "no", Queue: "q", SID 8`}},
	{event: "payload too large", config: "max_payload: 10\n",
		do: func(t *testing.T, s *server.Server) {
			c := wire.Ready(t, s.Addr())
			c.Send("PUB a 11\r\n")
			c.ExpectFatal("Maximum Payload Violation")
		},
		want: []string{`\[ERR\] ` + client + `maximum payload exceeded: 11 vs 10`}},
	{event: "too many connections", config: "max_connections: 1\n",
		do: func(t *testing.T, s *server.Server) {
			wire.Ready(t, s.Addr())
			wire.Open(t, s.Addr()).ExpectFatal("maximum connections exceeded")
		},
		want: []string{`\[ERR\] ` + client + `maximum connections exceeded`}},
	{event: "slow by size", config: "max_pending: 1MB, max_payload: 1MB, write_deadline: \"60s\"\n", do: flood,
		want: []string{`\[INF\] ` + client + `Slow Consumer Detected: MaxPending of 1048576 Exceeded`}},
	{event: "slow by time", config: "write_deadline: \"20ms\"\n", do: flood,
		want: []string{`\[INF\] ` + client + `Slow Consumer Detected: WriteDeadline of 20ms exceeded with \d+ chunks of \d+ total bytes\.`}},
	{event: "slow, connection kept", config: "write_deadline: \"20ms\", write_timeout: retry\n", do: floodAndRead,
		want: []string{
			`\[INF\] ` + client + `Slow Consumer State: WriteDeadline of 20ms exceeded with \d+ chunks of \d+ total bytes\.`,
			`\[INF\] ` + client + `Slow Consumer Recovered: Flush took \d+\.\d{3}s with \d+ chunks of \d+ total bytes\.`}},
	{event: "silent client", args: []string{"-D"}, config: "ping_interval: \"500ms\", ping_max: 1\n",
		timed: func(t *testing.T, s *server.Server, clock *clocktest.Manual) {
			c := wire.Ready(t, s.Addr())
			c.ShowPings()
			clock.Elapse(2 * time.Second)
			for c.Next() != wire.Err("Stale Connection") {
			}
		},
		want: []string{`\[DBG\] ` + client + `Stale Client Connection - Closing`}},
	{event: "subscription gone", args: []string{"-DV"},
		do: func(t *testing.T, s *server.Server) {
			c := wire.Ready(t, s.Addr())
			c.Send("SUB a 1\r\n", "UNSUB 1\r\n", "SUB b 2\r\n", "UNSUB 2 1\r\n", wire.Pub("b", ""))
			c.Expect(wire.Msg("b", "2", ""))
		},
		want: []string{
			`\[TRC\] ` + client + `<-> \[DELSUB 1\]`, `\[DBG\] ` + client + `Deferring actual UNSUB\(2\): 1 max, 0 received`,
			`\[TRC\] ` + client + `<-> \[DELSUB 2\]`}},
	{event: "signal",
		do: func(_ *testing.T, s *server.Server) { s.Signal(os.Interrupt) },
		want: []string{
			`\[INF\] Trapped "interrupt" signal`, `\[INF\] Initiating Shutdown\.\.\.`, `\[INF\] Server Exiting\.\.`}},
}

// flood sends a subscriber that reads nothing more than it may be behind.
func flood(t *testing.T, s *server.Server) {
	t.Helper()
	behind(t, s)
	s.WaitForAt("INF", "Slow Consumer Detected")
}

// floodAndRead lets the subscriber read in the end.
func floodAndRead(t *testing.T, s *server.Server) {
	t.Helper()
	slow := behind(t, s)
	s.WaitForAt("INF", "Slow Consumer State")
	slow.Send("PING\r\n")
	for slow.Next() != "PONG\r\n" {
	}
}

// behind returns a connection to which more was sent than the sockets hold.
func behind(t *testing.T, s *server.Server) *wire.Conn {
	t.Helper()
	slow := wire.Ready(t, s.Addr())
	slow.Send("SUB flood 1\r\n")
	slow.Sync()
	c := wire.Ready(t, s.Addr())
	payload := strings.Repeat("x", 64<<10)
	for range 256 {
		c.Send(wire.Pub("flood", payload))
	}
	c.Sync()
	return slow
}

func TestLines(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 #2 log lines have their level and text", func(t *testing.T) {
		all := append(linesOfTLS(t), lines...)
		for _, line := range all {
			t.Run(line.event, func(t *testing.T) {
				t.Parallel()
				o := server.Options{Config: line.config, Args: line.args}
				if line.timed != nil {
					clock := virtual.NewClock()
					s := virtual.Start(t, clock, o)
					line.timed(t, s, clock)
					waitForLines(t, s, line.want)
					return
				}
				s := server.Start(t, o)
				if line.do != nil {
					line.do(t, s)
				}
				waitForLines(t, s, line.want)
			})
		}
	})
}

// waitForLines waits until the lines were logged, one behind the other.
func waitForLines(t *testing.T, s *server.Server, want []string) {
	t.Helper()
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	deadline := time.After(server.Patience)
	for {
		missing := ""
		rest := s.Log()
		for _, pattern := range want {
			whole := regexp.MustCompile("^" + pattern + "$")
			for len(rest) > 0 && !whole.MatchString("["+rest[0].Level+"] "+rest[0].Text) {
				rest = rest[1:]
			}
			if len(rest) == 0 {
				missing = pattern
				break
			}
			rest = rest[1:]
		}
		if missing == "" {
			return
		}
		select {
		case <-poll.C:
		case <-deadline:
			t.Fatalf("no %s in its place; the log:\n%s", missing, s.Stderr())
		}
	}
}

// linesOfTLS are the rows about TLS.
func linesOfTLS(t *testing.T) []line {
	t.Helper()
	ca := certstest.NewAuthority(t, "root")
	pair := ca.Issue(t, certstest.Localhost())
	config := fmt.Sprintf("debug: true\ntls { cert_file: %q, key_file: %q, timeout: 30 }\n", pair.CertFile, pair.KeyFile)
	return []line{
		{event: "TLS on", config: config, want: []string{
			`\[INF\] Listening for client connections on 127\.0\.0\.1:\d+`, `\[INF\] TLS required for client connections`, `\[INF\] Server is ready`}},
		{event: "TLS handshake", config: config,
			do: func(t *testing.T, s *server.Server) {
				natsgo.Flush(t, natsgo.Connect(t, "tls://"+s.Addr(), nats.Secure(ca.Client(nil))))
			},
			want: []string{
				`\[DBG\] ` + client + `Starting TLS client connection handshake`, `\[DBG\] ` + client + `TLS handshake complete`,
				`\[DBG\] ` + client + `TLS version 1\.3, cipher suite TLS_[A-Z0-9_]+`}},
		{event: "TLS failure", config: config,
			do: func(t *testing.T, s *server.Server) {
				c := wire.Open(t, s.Addr())
				c.Send("\x16\x03\x01\x00\x05hello") // a record of TLS without sense
				s.WaitForAt("ERR", "TLS handshake error: ")
			},
			want: []string{`\[ERR\] ` + client + `TLS handshake error: .+`}},
		{event: "TLS probe", config: config,
			do:   func(t *testing.T, s *server.Server) { wire.Open(t, s.Addr()).Close() },
			want: []string{`\[DBG\] ` + client + `TLS handshake error: .+`}},
		{event: "HTTPS monitoring", config: config, args: []string{"-ms", "-1"}, want: []string{
			`\[INF\] Starting https monitor on 127\.0\.0\.1:\d+`, `\[INF\] Server is ready`}},
	}
}
