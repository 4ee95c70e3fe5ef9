package codec

import (
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/sdk/auth"
)

// largestPayload stands in for max_payload where that is unlimited, in bytes.
const largestPayload = 64 << 20

// noResponders is the header of the response to a request that had no receiver.
const noResponders = "NATS/1.0 503\r\n\r\n"

var errSecondLogin = errors.New("the client is logged in already")

// connection executes the operations of a [Codec]. It implements session.Codec.
type connection struct {
	session.BaseCodec
	guardedCodec
	listener *Listener

	// These belong to the goroutine that serves the connection.
	loggedIn bool
	next     Op // decoded, and waiting for a login or for earlier messages
}

// Operations that the server makes itself. As operations they keep their place after earlier messages.
type (
	violation struct{ err error } // of Decode
	oversized struct{}            // an operation has reached its length limit
	refusal   struct{ err *session.Error }
)

func (violation) isOp() {}
func (oversized) isOp() {}
func (refusal) isOp()   {}

func (l *Listener) newConnection(conn *session.Conn) session.Codec {
	c := &connection{listener: l}
	c.init(conn, l.config)
	conn.Target().SetEncoder(&c.guardedCodec)
	return c
}

// Start greets the client. Unlike Greet, it always follows the TLS handshake.
func (c *connection) Start() {
	greeting := c.greeting()
	switch {
	case c.listener.closed.Load(): // Close may have missed this connection
		c.conn.Close(session.ServerShutdown)
	case greeting != "":
		c.conn.Send(greeting)
	}
}

// Accepted implements session.Codec.
func (c *connection) Accepted() { c.reply(c.ok()) }

// NoResponders implements session.Codec. Like a NATS client, the requester gets an empty message with the status 503.
func (c *connection) NoResponders(name, reply []byte) {
	sub := c.conn.Publisher().FindReplySubscription(reply)
	if sub == nil {
		return
	}
	response := Message{Subject: slices.Clip(reply), Payload: c.conn.FallbackResponse(name)}
	if response.Payload == nil {
		response.Header = []byte(noResponders)
	}
	c.reply(string(c.appendMessage(nil, sub.Key(), response)))
}

func (c *connection) reply(text string) {
	if text != "" {
		c.conn.Reply(text)
	}
}

// Missing doubles the read buffer, because the length of the operation is unknown.
func (c *connection) Missing(p []byte) int { return 1 << bits.Len(uint(len(p))) }

// Decode implements session.Codec.
func (c *connection) Decode(p []byte) (n int, status netio.Status) {
	c.beginBatch()
	defer c.endBatch()
	for status == netio.More {
		if c.next != nil {
			status = c.advance()
			continue
		}
		if n == len(p) {
			break
		}
		rest, limit := p[n:], c.lengthLimit()
		size := int(min(int64(len(rest)), limit))
		op, used, err := c.decode(rest[:size:size])
		switch {
		case err == errCodecFailed:
			return n, netio.Closed
		case err != nil:
			c.next = violation{err}
		case used > 0:
			c.next = c.checked(op)
			n += used
		case int64(size) < limit:
			return n, netio.More
		case c.loggedIn:
			c.next = oversized{}
		default: // too long for a login
			status = c.login(Login{}, false)
		}
	}
	return n, status
}

// lengthLimit returns the most bytes of one operation. It leaves room for a protocol that escapes its payloads.
func (c *connection) lengthLimit() int64 {
	line, payload := int64(c.maxControlLine()), c.conn.MaxPayload()
	switch {
	case !c.loggedIn:
		return max(line, int64(c.listener.broker.ClientProtocol().Settings().MaxConnectLine))
	case payload < 0:
		return line + 2*largestPayload
	}
	return line + 2*payload
}

func (c *connection) maxControlLine() int {
	return c.listener.broker.ClientProtocol().Settings().MaxControlLine
}

// checked replaces an operation whose subjects would not fit into a protocol line of a NATS client or another server.
func (c *connection) checked(op Op) Op {
	switch op := op.(type) {
	case Publish:
		if len(op.Subject)+len(op.Reply) > c.maxControlLine() {
			return refusal{session.ErrInvalidPublish}
		}
	case Subscribe:
		if !c.fitsLine(op) {
			return refusal{session.ErrInvalidSubject}
		}
	case Unsubscribe:
		if !c.fitsLine(Subscribe(op)) {
			return refusal{session.ErrInvalidSubject}
		}
	}
	return op
}

func (c *connection) fitsLine(s Subscribe) bool {
	text := s.Subject + s.Queue
	return len(text) <= c.maxControlLine() && !subject.HasSeparator([]byte(text))
}

// advance executes the next operation, or begins what that has to wait for.
func (c *connection) advance() netio.Status {
	op := c.next
	switch op.(type) {
	case Publish, Subscribe, Unsubscribe, refusal:
		if !c.loggedIn { // even on an open server, or a reload that adds users would not check this connection
			return c.login(Login{}, false)
		}
	}
	if _, publishes := op.(Publish); !publishes {
		status := c.conn.Drain()
		if status != netio.More {
			return status
		}
	}
	c.next = nil
	return c.execute(op)
}

func (c *connection) execute(op Op) netio.Status {
	switch op := op.(type) {
	case Login:
		if c.loggedIn {
			return c.fail(errSecondLogin)
		}
		return c.login(op, true)
	case Publish:
		return c.conn.Publish(op.Subject, op.Reply, op.Header, op.Payload)
	case Subscribe:
		err := c.conn.Subscribe(op.Subject, op.Queue, op.key())
		if err == session.ErrAuthUnavailable {
			return netio.Closed
		}
		c.answer(err)
	case Unsubscribe:
		c.conn.Unsubscribe(Subscribe(op).key(), 0)
		c.Accepted()
	case Send:
		c.reply(string(op))
	case refusal:
		c.answer(op.err)
	case violation:
		return c.fail(op.err)
	case oversized:
		c.conn.Errorf("maximum payload exceeded: an operation has more than %d bytes", c.lengthLimit())
		c.conn.Fail(session.ErrMaxPayload, session.PayloadTooLarge)
		return netio.Closed
	default:
		return c.fail(fmt.Errorf("the codec has returned an operation of the unknown type %T", op))
	}
	return netio.More
}

func (c *connection) answer(err *session.Error) {
	if err != nil {
		c.conn.Report(err)
		return
	}
	c.Accepted()
}

// login authenticates the client on another goroutine. A failure closes the connection.
func (c *connection) login(l Login, answer bool) netio.Status {
	credentials := auth.Attempt{
		User: l.User, Password: l.Password, Token: l.Token, NKey: l.NKey, JWT: l.JWT, Signature: l.Signature,
		Name: l.Name, Lang: c.name,
	}
	return c.conn.Offload(func() {
		options := session.Options{Echo: true, Headers: true, Acks: true}
		c.loggedIn = c.conn.Authenticate(credentials, "") && c.conn.Establish(options)
		if c.loggedIn && answer {
			c.Accepted()
		}
	})
}

// fail closes the connection after a protocol violation, or at the client's request.
func (c *connection) fail(err error) netio.Status {
	if errors.Is(err, io.EOF) {
		c.conn.Flush()
		c.conn.Close(session.ClientClosed)
		return netio.Closed
	}
	text := fmt.Sprintf("%.200s", printable.Line(err.Error()))
	c.conn.Errorf("Protocol error of a %s client: %s", c.name, text)
	c.conn.Fail(&session.Error{Code: session.CodeProtocol, Text: text}, session.ProtocolViolation)
	return netio.Closed
}

// key identifies a subscription within its connection.
func (s Subscribe) key() []byte { return []byte(strings.TrimSuffix(s.Subject+" "+s.Queue, " ")) }

// subscriptionOf reverses key. The result refers to the key, which never changes.
func subscriptionOf(key []byte) Subscribe {
	name, queue, _ := strings.Cut(subject.View(key), " ")
	return Subscribe{Subject: name, Queue: queue}
}
