package codec

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
)

func TestMessagesPassBetweenBothProtocols(t *testing.T) {
	t.Parallel()
	f := startSecure(t, broker.Options{}, false)
	nc := natsgo.Connect(t, f.natsURL(), nats.Secure(f.tls))
	sub := natsgo.Subscribe(t, nc, "ok.out")
	natsgo.Flush(t, nc)
	c := f.dial(t).exchange("login ann secret\nsub ok.in\npub ok.out hello\n", "ok", "ok", "ok")
	natsgo.Expect(t, sub, "ok.out", "hello")
	natsgo.Publish(t, nc, "ok.in", "back")
	c.exchange("", "msg ok.in back")
	for conn := range f.InspectConnections(broker.OpenPhase) {
		if conn.User == "ann" && conn.Type == auth.Module && conn.Lang == "lines" && conn.TLSVersion != 0 &&
			conn.Subscriptions == 1 {
			return
		}
	}
	t.Error("monitoring does not show the connection")
}

func TestEachOperationIsAnsweredInOrder(t *testing.T) {
	t.Parallel()
	start(t, broker.Options{}).dial(t).
		exchange("ping\n\nsub a.*\nsub a.*\npub a.b one\n", "pong", "ok", "ok", "ok", "msg a.b one").
		exchange("unsub a.*\nsub a.* q\nrequest a.b r\n", "ok", "ok", "ok",
			`msg a.* q a.b r "NATS/1.0\r\nA: b\r\n\r\n"`).
		exchange("unsub a.* q\npub a.b two\nping\nquit\n", "ok", "ok", "pong").expectClosed()
}

func TestRequestWithoutRespondersGetsStatus503(t *testing.T) {
	t.Parallel()
	f := start(t, broker.Options{})
	f.dial(t).exchange("sub inbox.*\nrequest absent inbox.1\nping\n", "ok", "ok", "msg inbox.1 ", "pong").
		exchange("request absent unheard\nping\n", "ok", "pong")
}

func TestProtocolErrorClosesTheConnection(t *testing.T) {
	t.Parallel()
	f := start(t, broker.Options{})
	f.dial(t).exchange("pub a b\nwhat\n", "ok", "error protocol\tunknown  verb").expectClosed()
	f.dial(t).exchange("login a b\nlogin a b\n", "ok", Protocol).expectClosed()
	f.dial(t).exchange("pointer a\n", Protocol).expectClosed()
}

func TestLoginIsRequired(t *testing.T) {
	t.Parallel()
	clock := clocktest.New()
	f := startSecure(t, broker.Options{Clock: clock, AuthTimeout: time.Minute}, false)
	for _, first := range []string{"login ann wrong", "pub ok.a text", "sub ok.a", "unsub ok.a", "sub ok.\ra"} {
		f.dial(t).exchange(first+"\nlogin ann secret\n", Authentication).expectClosed()
	}
	f.dial(t).exchange(strings.Repeat("x", broker.DefaultMaxControlLine), Authentication).expectClosed()
	idle := f.dial(t).exchange("ping\n", "pong")
	clock.Elapse(time.Minute) // any more could also end the time for writing the error
	idle.exchange("", AuthTimeout).expectClosed()
}

// openUntilClosed admits every client until it is set, and then only those of users.
type openUntilClosed struct {
	users
	closed atomic.Bool
}

func (o *openUntilClosed) Required() bool { return o.closed.Load() }

func (o *openUntilClosed) Authenticate(ctx context.Context, a *auth.Attempt) (auth.Verdict, error) {
	if o.closed.Load() {
		return o.users.Authenticate(ctx, a)
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: new(auth.Identity)}, nil
}

func TestClientsOfAnOpenServerAreCheckedOnceItRequiresLogins(t *testing.T) {
	t.Parallel()
	door := new(openUntilClosed)
	f := start(t, broker.Options{Authenticator: door})
	subscriber, silent := f.dial(t).exchange("sub a\n", "ok"), f.dial(t)
	door.closed.Store(true)
	f.Sessions().Recheck(func(*auth.Identity) bool { return true })
	subscriber.exchange("", Authentication).expectClosed()
	silent.exchange("pub a text\n", Authentication).expectClosed()
}

func TestPermissionsAndLimitsApply(t *testing.T) {
	t.Parallel()
	startSecure(t, broker.Options{}, false).dial(t).exchange("login ann secret\n", "ok").
		exchange("pub other text\nsub other\n", PublishDenied, SubscribeDenied).
		exchange("pub ok.\rx text\npub ok.* text\n", InvalidSubject, InvalidSubject).
		exchange("sub ok.\rx\nsub ok.a q\rr\n", InvalidSubject, InvalidSubject).
		exchange("sub ok.a\nsub ok.b\n", "ok", SubscriptionLimit).
		exchange("pub ok.a 0123456789\n", "ok", "msg ok.a 0123456789").
		exchange("pub ok.a 0123456789x\n", PayloadLimit).expectClosed()
}

func TestLengthsAreBounded(t *testing.T) {
	t.Parallel()
	const line, payload = 100, 1 << 20
	long, largest := strings.Repeat("a", line+1), strings.Repeat("x", payload)
	start(t, broker.Options{MaxControlLine: line, MaxPayload: payload}).dial(t).
		exchange("pub a "+largest+"\nsub a\npub a "+largest+"\n", "ok", "ok", "ok", "msg a "+largest).
		exchange("pub "+long+"\nsub "+long+"\nrequest a "+long+"\n", InvalidSubject, InvalidSubject, InvalidSubject).
		exchange(strings.Repeat("x", line+2*payload), PayloadLimit).expectClosed()
}

func TestConnectionLimitCountsBothProtocols(t *testing.T) {
	t.Parallel()
	f := start(t, broker.Options{MaxConnections: 1, Authenticator: users{}})
	f.dial(t).exchange("login ann secret\n", "ok")
	f.connect(t).exchange("", ConnectionLimit).expectClosed()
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

func TestClientThatDoesNotReadIsClosed(t *testing.T) {
	t.Parallel()
	f := start(t, broker.Options{MaxPending: 1 << 20, WriteDeadline: time.Millisecond})
	f.dial(t).exchange("sub a\n", "ok")
	publisher, message := f.dial(t), "pub a "+strings.Repeat("x", 1<<19)+"\n"
	poll.Until(t, func() error {
		publisher.exchange(message, "ok")
		if f.Sessions().SlowConsumers() == 0 {
			return errors.New("the subscriber is still connected")
		}
		return nil
	})
}

func TestTLSIsRequiredAsOnTheClientPort(t *testing.T) {
	t.Parallel()
	for _, allowPlain := range []bool{false, true} {
		f := startSecure(t, broker.Options{}, allowPlain)
		f.dial(t).exchange("login ann secret\n", "ok")
		f.tls = nil
		got, _ := f.connect(t).exchange("login ann secret\n").lines.ReadString('\n')
		if served := got == "hello\n"; served != allowPlain {
			t.Errorf("allow_non_tls is %v, and a plain client got %q", allowPlain, got)
		}
	}
}

func TestPanicClosesOnlyItsConnection(t *testing.T) {
	t.Parallel()
	f := start(t, broker.Options{Authenticator: users{}})
	admin := func() *client { return f.dial(t).exchange("login admin secret\n", "ok") }
	other := admin()
	admin().exchange("ping\npanic\n", "pong").expectClosed()
	admin().exchange("overrun\n").expectClosed()
	f.dial(t).exchange("login ann secret\npub panic x\n", "ok").expectClosed()
	subscriber := admin().exchange("sub a\n", "ok")
	other.exchange("pub a panic\npub a later\n", "ok", "ok")
	subscriber.expectClosed()
	for _, newCodec := range []func() Codec{func() Codec { panic("in NewCodec") }, func() Codec { return nil }} {
		broken := Config{Name: "broken", Address: "127.0.0.1:0", NewCodec: newCodec}
		listen(t, f.Broker, broken).connect(t).expectClosed()
	}
	other.exchange("ping\n", "pong")
}

func TestCloseEndsOnlyTheListenersOwnConnections(t *testing.T) {
	t.Parallel()
	first := start(t, broker.Options{})
	second := listen(t, first.Broker, linesConfig)
	closed, open := first.dial(t), second.dial(t)
	first.listener.Close()
	first.listener.Close()
	(*Listener)(nil).Close()
	closed.expectClosed()
	open.exchange("ping\n", "pong")
}

func TestLameDuckModeClosesTheClients(t *testing.T) {
	t.Parallel()
	f := start(t, broker.Options{})
	c := f.dial(t).exchange("sub a\n", "ok")
	f.Leave(t.Context(), broker.LameDuck{Grace: time.Millisecond, Duration: 2 * time.Millisecond})
	c.expectClosed()
	if _, err := Listen(f.Broker, linesConfig); err == nil || !strings.Contains(err.Error(), "shutting down") {
		t.Errorf("Listen in lame duck mode: %v", err)
	}
}

func TestClientsWaitForDeployedTransforms(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	release := b.Sessions().Network().Hold("client")
	c := listen(t, b, linesConfig).connect(t).exchange("ping\n")
	c.conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if got, err := c.lines.ReadString('\n'); !os.IsTimeout(err) {
		t.Fatalf("a held client got %q, %v", got, err)
	}
	release()
	c.conn.SetReadDeadline(time.Now().Add(natsgo.Patience))
	c.exchange("", "hello", "pong")
}

func TestListenIsRefusedBeforeTheBrokerStarts(t *testing.T) {
	t.Parallel()
	b, err := broker.New(broker.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Shutdown()
	for _, early := range []*broker.Broker{nil, b} {
		if _, err := Listen(early, linesConfig); err == nil || !strings.Contains(err.Error(), "Component.Listen") {
			t.Errorf("error %v", err)
		}
	}
}

func TestEveryErrorHasACode(t *testing.T) {
	t.Parallel()
	for code := session.CodeProtocol; code <= session.CodeAuthUnavailable; code++ {
		if codes[code] == "" {
			t.Errorf("code %d has no public form", code)
		}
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
			f := startSecure(t, broker.Options{}, false)
			stage.Transformer, stage.Reads, stage.Dependence = shout{}, transform.Payload, transform.OnMessage
			stage.Concerns = func(_ string, c auth.ConnectionType, _ []byte) bool { return c == auth.Module }
			f.SetTransforms([]passage.Stage{stage}, func() {})
			f.dial(t).exchange("login admin secret\nsub a\n", "ok", "ok").
				exchange("pub a one\npub a bad\npub a.* x\npub a two\nsub b\n",
					"msg a ONE", "ok", Rejected, InvalidSubject, "msg a TWO", "ok", "ok")
		})
	}
}
