package paths

import (
	"bufio"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/wire"
)

const patience = testcluster.Patience

// sender sends one message on the cell's subject that ends with name. A refusal is no error: only what the receiver
// gets counts.
type sender func(c cell, user, name, payload string)

// receiver prepares to receive on the cell's subjects that end with one of names. next returns the next payload.
type receiver func(c cell, user string, names ...string) (next func() string)

// dialer opens a connection to a user's server.
type dialer func(c cell, user string) net.Conn

func must[T any](value T, err error) func(testing.TB) T {
	return func(tb testing.TB) T {
		tb.Helper()
		if err != nil {
			tb.Fatal(err)
		}
		return value
	}
}

func overTCP(address string) dialer {
	return func(c cell, _ string) net.Conn { return must(net.Dial("tcp", address))(c) }
}

func (p place) dial(c cell, user string) net.Conn { return overTCP(p(user).Addr)(c, user) }

func (p place) url(user string) string { return p(user).URL() }

func connect(c cell, url, user string) *nats.Conn {
	ignoreViolations := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	return natsgo.Connect(c, url, nats.UserInfo(user, password), ignoreViolations)
}

// sendRaw writes the protocol itself, because a client library would refuse a large message before the server. It
// returns when the server has read the operation.
func sendRaw(c cell, dial dialer, user, operation string) {
	conn := dial(c, user)
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience))
	login := wire.Login(fmt.Sprintf(`"user":%q,"pass":%q,"headers":true`, user, password))
	_, _ = fmt.Fprint(conn, login, operation, "PING\r\n")
	for lines := bufio.NewScanner(conn); lines.Scan() && lines.Text() != "PONG"; {
	}
}

func natsPublisher(dial dialer) sender {
	return func(c cell, user, name, payload string) { sendRaw(c, dial, user, wire.Pub(c.subject(name), payload)) }
}

func natsSubscriber(url func(user string) string) receiver {
	return func(c cell, user string, _ ...string) func() string {
		return payloads(c, natsgo.Subscribe(c.T, connect(c, url(user), user), c.subject("*")))
	}
}

func payloads(c cell, sub *nats.Subscription) func() string {
	return func() string { return string(must(sub.NextMsg(patience))(c).Data) }
}
