package codec

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// lines is a protocol of lines, with verbs and words that make it misbehave.
type lines struct{}

func (lines) Decode(p []byte) (Op, int, error) {
	line, _, complete := bytes.Cut(p, []byte("\n"))
	if !complete {
		return nil, 0, nil
	}
	verb, arguments, _ := bytes.Cut(line, []byte(" "))
	first, rest, _ := bytes.Cut(arguments, []byte(" "))
	op, known := map[string]Op{
		"":        nil,
		"login":   Login{User: string(first), Password: string(rest)},
		"pub":     Publish{Subject: first, Payload: rest},
		"request": Publish{Subject: first, Reply: rest, Header: []byte("NATS/1.0\r\nA: b\r\n\r\n")},
		"sub":     Subscribe{Subject: string(first), Queue: string(rest)},
		"unsub":   Unsubscribe{Subject: string(first), Queue: string(rest)},
		"ping":    Send("pong\n"),
		"pointer": &Publish{Subject: first},
	}[string(verb)]
	switch {
	case known:
		return op, len(line) + 1, nil
	case string(verb) == "quit":
		return nil, 0, io.EOF
	case string(verb) == "panic":
		panic("in Decode")
	case string(verb) == "overrun":
		return nil, len(p) + 1, nil
	}
	return nil, 0, errors.New("unknown\r\nverb")
}

func (lines) AppendGreeting(dst, _ []byte) []byte { return append(dst, "hello\n"...) }
func (lines) AppendOK(dst []byte) []byte          { return append(dst, "ok\n"...) }

func (lines) AppendError(dst []byte, err Error) []byte {
	if strings.Contains(err.Text, "panic") {
		panic("in AppendError")
	}
	return fmt.Appendf(dst, "error %s\t%s\n", err.Code, err.Text)
}

func (lines) AppendMessage(dst []byte, to Subscribe, m Message) []byte {
	switch {
	case string(m.Payload) == "panic":
		panic("in AppendMessage")
	case to.Queue != "": // ignores dst, which must do no harm
		return fmt.Appendf(nil, "msg %s %s %s %s %q\n", to.Subject, to.Queue, m.Subject, m.Reply, m.Header)
	}
	return fmt.Appendf(dst, "msg %s %s\n", m.Subject, m.Payload)
}

var linesConfig = Config{Name: "lines", Address: "127.0.0.1:0", NewCodec: func() Codec { return lines{} }}

// users admits ann, who may use only "ok.>" and has limits, and admin. Their password is "secret".
type users struct{}

func (users) Required() bool   { return true }
func (users) NeedsNonce() bool { return false }

func (users) Authenticate(_ context.Context, a *auth.Attempt) (auth.Verdict, error) {
	id := &auth.Identity{User: a.User}
	if a.User == "ann" {
		allowed := auth.Subjects{Allow: []string{"ok.>"}}
		id.Permissions = &auth.Permissions{Publish: allowed, Subscribe: allowed}
		id.Limits = auth.Limits{MaxPayload: 10, MaxSubscriptions: 1}
	}
	if a.Password != "secret" {
		return auth.Verdict{Outcome: auth.Reject}, nil
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: id}, nil
}

// fixture is a broker with a listener for a codec.
type fixture struct {
	*broker.Broker
	listener *Listener
	tls      *tls.Config // of clients, or nil
}

func start(t *testing.T, o broker.Options) *fixture {
	t.Helper()
	if o.AuthTimeout == 0 {
		o.AuthTimeout = natsgo.Patience
	}
	return listen(t, brokertest.Start(t, o), linesConfig)
}

func listen(t *testing.T, b *broker.Broker, c Config) *fixture {
	t.Helper()
	l, err := Listen(b, c)
	if err != nil {
		t.Fatal(err)
	}
	return &fixture{Broker: b, listener: l}
}

// startSecure starts a broker with users and TLS.
func startSecure(t *testing.T, o broker.Options, allowPlain bool) *fixture {
	t.Helper()
	authority := certstest.NewAuthority(t, "Root")
	o.Authenticator = users{}
	o.TLS = &broker.TLS{AllowPlain: allowPlain, Timeout: natsgo.Patience, Config: &tls.Config{
		Certificates: []tls.Certificate{authority.Issue(t, certstest.Localhost()).Certificate},
	}}
	f := start(t, o)
	f.tls = authority.Client(nil)
	f.tls.ServerName = "127.0.0.1"
	return f
}

func (f *fixture) natsURL() string { return strings.Replace(f.URL(), "//", "//admin:secret@", 1) }

type client struct {
	t     *testing.T
	conn  net.Conn
	lines *bufio.Reader
}

// connect does not wait for the greeting.
func (f *fixture) connect(t *testing.T) *client {
	t.Helper()
	conn, err := net.Dial("tcp", f.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if f.tls != nil {
		conn = tls.Client(conn, f.tls)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(natsgo.Patience))
	return &client{t, conn, bufio.NewReader(conn)}
}

func (f *fixture) dial(t *testing.T) *client {
	t.Helper()
	return f.connect(t).exchange("", "hello")
}

// exchange sends text and expects the given lines; a code stands for its error line.
func (c *client) exchange(text string, want ...any) *client {
	c.t.Helper()
	if _, err := io.WriteString(c.conn, text); err != nil {
		c.t.Fatal(err)
	}
	for _, w := range want {
		got, err := c.lines.ReadString('\n')
		if code, ok := w.(Code); ok {
			w = "error " + string(code)
			got, _, _ = strings.Cut(got, "\t")
		}
		if strings.TrimSuffix(got, "\n") != w {
			c.t.Fatalf("after %.100q: got %.100q, %v; want %.100q", text, got, err, w)
		}
	}
	return c
}

func (c *client) expectClosed() {
	c.t.Helper()
	if rest, err := io.ReadAll(c.lines); len(rest) > 0 || err != nil {
		c.t.Fatalf("got %q, %v; want the end", rest, err)
	}
}
