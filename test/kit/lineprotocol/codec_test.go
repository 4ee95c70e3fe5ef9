package lineprotocol

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/core/session"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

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

// fixture is a broker with a NATS listener and a TLS listener for the line protocol.
type fixture struct {
	*broker.Broker
	address   string
	authority *certstest.Authority
}

func start(t *testing.T, o broker.Options) *fixture {
	t.Helper()
	o.Authenticator = users{}
	f := &fixture{Broker: brokertest.Start(t, o), authority: certstest.NewAuthority(t, "Root")}
	config := &session.TLS{First: true, Timeout: natsgo.Patience, Config: &tls.Config{
		Certificates: []tls.Certificate{f.authority.Issue(t, certstest.Localhost()).Certificate},
	}}
	l, err := f.Sessions().Listen(session.ListenConfig{
		Address: "127.0.0.1:0", Protocol: Protocol, TLS: func() *session.TLS { return config },
	})
	if err != nil {
		t.Fatal(err)
	}
	f.address = l.Addr().String()
	return f
}

type client struct {
	t     *testing.T
	conn  net.Conn
	lines *bufio.Reader
}

func (f *fixture) dial(t *testing.T) *client {
	t.Helper()
	conn, err := tls.Dial("tcp", f.address, f.authority.Client(nil))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(natsgo.Patience))
	return &client{t, conn, bufio.NewReader(conn)}
}

// exchange sends text and expects the given lines; a code stands for its error line.
func (c *client) exchange(text string, want ...any) *client {
	c.t.Helper()
	if _, err := io.WriteString(c.conn, text); err != nil {
		c.t.Fatal(err)
	}
	for _, w := range want {
		if code, ok := w.(session.Code); ok {
			w = fmt.Sprint("error ", code)
		}
		if got, err := c.lines.ReadString('\n'); strings.TrimSuffix(got, "\n") != w {
			c.t.Fatalf("after %q: got %q, %v; want %q", text, got, err, w)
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

func (f *fixture) natsURL() string { return strings.Replace(f.URL(), "//", "//admin:secret@", 1) }

func TestMessagesPassBetweenBothProtocols(t *testing.T) {
	t.Parallel()
	f := start(t, broker.Options{AuthTimeout: natsgo.Patience})
	nc := natsgo.Connect(t, f.natsURL())
	sub := natsgo.Subscribe(t, nc, "ok.out")
	natsgo.Flush(t, nc)
	c := f.dial(t).exchange("login ann secret\nsub ok.in\npub ok.out hello\n", "ok", "ok", "ok")
	natsgo.Expect(t, sub, "ok.out", "hello")
	natsgo.Publish(t, nc, "ok.in", "back")
	c.exchange("", "msg ok.in back")
	for conn := range f.InspectConnections(broker.OpenPhase) {
		if conn.User == "ann" && conn.Type == Protocol.Type && conn.TLSVersion != 0 && conn.Subscriptions == 1 {
			return
		}
	}
	t.Error("monitoring does not show the connection")
}

func TestLoginIsRequired(t *testing.T) {
	t.Parallel()
	clock := clocktest.New()
	f := start(t, broker.Options{Clock: clock, AuthTimeout: time.Minute})
	f.dial(t).exchange("login ann wrong\n", session.CodeAuthentication).expectClosed()
	f.dial(t).exchange("pub ok.a text\n", session.CodeAuthentication).expectClosed()
	idle := f.dial(t).exchange("sub ok.a\n", session.CodeAuthentication)
	clock.Elapse(2 * time.Minute)
	idle.exchange("", session.CodeAuthTimeout).expectClosed()
}

func TestPermissionsAndLimitsApply(t *testing.T) {
	t.Parallel()
	start(t, broker.Options{AuthTimeout: natsgo.Patience}).dial(t).exchange("login ann secret\n", "ok").
		exchange("pub other text\nsub other\n", session.CodePublishDenied, session.CodeSubscribeDenied).
		exchange("pub ok.\rx text\npub ok.* text\n", session.CodeInvalidSubject, session.CodeInvalidSubject).
		exchange("sub ok.a\nsub ok.b\n", "ok", session.CodeSubscriptionLimit).
		exchange("pub ok.a 0123456789\n", "ok", "msg ok.a 0123456789").
		exchange("pub ok.a 0123456789x\n", session.CodePayloadLimit).expectClosed()
}

func TestConnectionLimitCountsBothProtocols(t *testing.T) {
	t.Parallel()
	f := start(t, broker.Options{MaxConnections: 1, AuthTimeout: natsgo.Patience})
	f.dial(t).exchange("login ann secret\n", "ok")
	conn, err := net.Dial("tcp", f.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(natsgo.Patience))
	if got, _ := io.ReadAll(conn); !bytes.Contains(got, []byte("maximum connections exceeded")) {
		t.Errorf("a NATS client got %q", got)
	}
}

// shout turns payloads into upper case, and rejects "bad".
type shout struct{ transform.Transformer }

func (shout) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	for _, m := range b.Messages {
		if string(m.Payload) == "bad" {
			a.Reject("bad word")
		} else {
			a.Replace(transform.Change{}.WithPayload(bytes.ToUpper(m.Payload)))
		}
	}
	return nil
}

func TestTransformsApplyInOrder(t *testing.T) {
	t.Parallel()
	for name, stage := range map[string]passage.Stage{
		"publish":          {Hook: transform.OnPublish},
		"blocking publish": {Hook: transform.OnPublish, Timeout: natsgo.Patience},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := start(t, broker.Options{AuthTimeout: natsgo.Patience})
			stage.Transformer, stage.Reads, stage.Dependence = shout{}, transform.Payload, transform.OnMessage
			stage.Concerns = func(_ string, c auth.ConnectionType, _ []byte) bool { return c == Protocol.Type }
			f.SetTransforms([]passage.Stage{stage}, func() {})
			f.dial(t).exchange("login admin secret\nsub a\n", "ok", "ok").
				exchange("pub a one\npub a bad\npub a.* x\npub a two\nsub b\n",
					"msg a ONE", "ok", session.CodeRejected, session.CodeInvalidSubject, "msg a TWO", "ok", "ok")
		})
	}
}
