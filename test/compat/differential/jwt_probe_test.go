package differential

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// A probe attempts one thing on a server and reports whether the server allowed it.
type probe struct {
	name string
	try  func(t *testing.T, addr string) bool
}

// probeConn is a protocol connection on which a refusal or a closed socket is a result, not a failure of the test.
type probeConn struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

// login connects as a user and reports whether the server accepted it.
func login(t *testing.T, addr string, user *realm.User) (*probeConn, bool) {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(server.Patience)); err != nil {
		t.Fatal(err)
	}
	c := &probeConn{t, conn, bufio.NewReader(conn)}
	var info struct{ Nonce string }
	if err := json.Unmarshal([]byte(strings.TrimPrefix(c.next(), "INFO ")), &info); err != nil {
		t.Fatal(err)
	}
	signature, err := user.SignNonce([]byte(info.Nonce))
	if err != nil {
		t.Fatal(err)
	}
	return c, c.accepts(`CONNECT {"verbose":false,"headers":true,"no_responders":true,"jwt":%q,"sig":%q}`+"\r\n",
		user.JWT, base64.RawURLEncoding.EncodeToString(signature))
}

// next returns the next operation with its payload, or "" if the server has closed the connection.
func (c *probeConn) next() string {
	c.t.Helper()
	line, err := c.in.ReadString('\n')
	if size, ok := wire.PayloadSize([]byte(line)); ok && err == nil {
		payload := make([]byte, size+len("\r\n"))
		_, err = io.ReadFull(c.in, payload)
		line += string(payload)
	}
	if err == nil {
		return line
	}
	if timeout, ok := err.(net.Error); ok && timeout.Timeout() {
		c.t.Fatal(err)
	}
	return ""
}

// exchange sends text and a PING, and returns what arrives before the PONG. ok is false if the connection ends first.
func (c *probeConn) exchange(format string, args ...any) (received []string, ok bool) {
	c.t.Helper()
	_, _ = fmt.Fprintf(c.conn, format+"PING\r\n", args...) // a closed connection shows when reading
	for {
		switch op := c.next(); {
		case op == "", op == "PONG\r\n":
			return received, op != ""
		case op != "PING\r\n" && !strings.HasPrefix(op, "INFO "):
			received = append(received, op)
		}
	}
}

// accepts reports whether the server takes text without an error.
func (c *probeConn) accepts(format string, args ...any) bool {
	c.t.Helper()
	received, ok := c.exchange(format, args...)
	return ok && !hasOperation(received, "-ERR")
}

// deliversTo publishes on a subject and reports whether the receiver gets a message.
func (c *probeConn) deliversTo(receiver *probeConn, subject string) bool {
	c.t.Helper()
	c.exchange("PUB %s 0\r\n\r\n", subject)
	c.exchange("") // the first PONG may be written before the message
	received, _ := receiver.exchange("")
	return hasOperation(received, "MSG") || hasOperation(received, "HMSG")
}

func hasOperation(received []string, verb string) bool {
	for _, op := range received {
		if strings.HasPrefix(op, verb+" ") {
			return true
		}
	}
	return false
}

// sends probes protocol text on a new connection.
func sends(user *realm.User, text string) probe {
	return probe{fmt.Sprintf("%.60q", text), func(t *testing.T, addr string) bool {
		c, ok := login(t, addr, user)
		return ok && c.accepts("%s", text)
	}}
}

func connects(user *realm.User) probe { return probe{"connect", sends(user, "").try} }

func publishes(user *realm.User, subject string) probe { return publishesBytes(user, subject, 0) }

func publishesBytes(user *realm.User, subject string, size int) probe {
	return sends(user, fmt.Sprintf("PUB %s %d\r\n%s\r\n", subject, size, strings.Repeat("x", size)))
}

// subscribes probes subscriptions on one connection; each is a subject with an optional queue group.
func subscribes(user *realm.User, subjects ...string) probe {
	text := ""
	for sid, subject := range subjects {
		text += fmt.Sprintf("SUB %s %d\r\n", subject, sid)
	}
	return sends(user, text)
}

// reaches probes whether a message that one user publishes on a subject arrives at another who subscribes to a pattern.
func reaches(from *realm.User, subject string, to *realm.User, pattern string) probe {
	return probe{subject + " reaches " + pattern, func(t *testing.T, addr string) bool {
		receiver, ok := login(t, addr, to)
		if !ok || !receiver.accepts("SUB %s 1\r\n", pattern) {
			return false
		}
		sender, ok := login(t, addr, from)
		return ok && sender.deliversTo(receiver, subject)
	}}
}

// requests probes whether a request gets a response that is no error and contains text.
func requests(user *realm.User, subject, body, text string) probe {
	return probe{"request " + subject, func(t *testing.T, addr string) bool {
		c, ok := login(t, addr, user)
		if !ok {
			return false
		}
		received, _ := c.exchange("SUB inbox 1\r\nPUB %s inbox %d\r\n%s\r\n", subject, len(body), body)
		response := strings.Join(received, "")
		for response == "" || response == "PING\r\n" || strings.HasPrefix(response, "INFO ") {
			if response = c.next(); response == "" {
				return false
			}
		}
		return strings.HasPrefix(response, "MSG ") && !strings.Contains(response, `"error"`) &&
			strings.Contains(response, text)
	}}
}

// accessPlan collects the accounts of one operator, and probes with the results that are expected of them.
type accessPlan struct {
	t        *testing.T
	realm    *realm.Realm
	accounts []*realm.Account
	preload  string // further entries of resolver_preload
	checks   []accessCheck
}

type accessCheck struct {
	name  string
	probe probe
	want  pair[bool]
}

func newAccessPlan(t *testing.T, r *realm.Realm) *accessPlan { return &accessPlan{t: t, realm: r} }

func (p *accessPlan) account() *realm.Account {
	a := p.realm.Account("tenant")
	p.accounts = append(p.accounts, a)
	return a
}

func (p *accessPlan) expect(name string, want pair[bool], probes []probe) {
	for _, probe := range probes {
		p.checks = append(p.checks, accessCheck{name, probe, want})
	}
}

func (p *accessPlan) allowed(name string, probes ...probe) {
	p.expect(name, pair[bool]{true, true}, probes)
}

func (p *accessPlan) refused(name string, probes ...probe) { p.expect(name, pair[bool]{}, probes) }

// stricter lists what only nats-server allows. The reverse cannot be listed.
func (p *accessPlan) stricter(name string, probes ...probe) {
	p.expect(name, pair[bool]{reference: true}, probes)
}

// start runs both servers with the accounts of the plan.
func (p *accessPlan) start(config string) pair[*server.Server] {
	p.t.Helper()
	memory := strings.Replace(p.realm.Memory(p.accounts...), "resolver_preload {\n", "resolver_preload {\n"+p.preload, 1)
	return startBoth(p.t, memory+config)
}

// run tries every probe on both servers.
func (p *accessPlan) run(config string) {
	p.t.Helper()
	servers := p.start(config)
	for _, check := range p.checks {
		p.t.Run(check.name, func(t *testing.T) {
			got := both(servers, func(s *server.Server) bool { return check.probe.try(t, s.Addr()) })
			if got != check.want {
				t.Errorf("%s: allowed by %+v, want %+v", check.probe.name, got, check.want)
			}
		})
	}
}
