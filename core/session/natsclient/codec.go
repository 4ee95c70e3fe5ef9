package natsclient

import (
	"sync"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
)

// codec implements [session.Codec] for one connection.
type codec struct {
	server *Server
	conn   *session.Conn
	piped  bool // the connection is in memory, and its TLS state is that of a module's caller

	// These belong to the goroutine that serves the connection.
	parser    protocol.Parser
	input     []byte           // of the call of Decode in progress, or nil
	parsed    int              // the bytes of input up to the end of the current operation
	message   delivery.Message // scratch
	options   connectOptions
	connected bool // CONNECT was accepted
	ponged    bool // a PING after CONNECT was answered
	published bool // no PONG has followed the latest message

	infoMu    sync.Mutex // orders the INFO updates
	takesInfo bool       // the client accepts them; guarded by infoMu

	ping pinger
}

func (s *Server) newCodec(conn *session.Conn) session.Codec {
	c := &codec{server: s, conn: conn, options: defaultOptions}
	conn.SetOptions(c.sessionOptions())
	return c
}

// Decode implements [session.Codec].
func (c *codec) Decode(p []byte) (n int, status netio.Status) {
	settings := c.server.settings.Load()
	c.parser.MaxPayload = int(c.conn.MaxPayload())
	c.parser.MaxControlLine = settings.MaxControlLine
	c.parser.MaxConnectLine = settings.MaxConnectLine
	if c.conn.LoginPending() && len(p) > 0 && p[0]|0x20 != 'c' { // CONNECT ends the call, so only the first counts
		c.explainTLS(p)
		return 0, c.loginWithoutConnect()
	}
	c.input = p
	var op protocol.Op
	alive := false // the client sent something other than PONG
	for n < len(p) && status == netio.More {
		size, err := c.parser.Next(p[n:], &op)
		if err != nil {
			status = c.conn.Drain() // after a wait, the error is found again
			if status == netio.More {
				c.failParse(err, &op, p[n:])
				status = netio.Closed
			}
			break
		}
		if size == 0 {
			break
		}
		c.parsed = n + size
		if op.Kind == protocol.Pub || op.Kind == protocol.HPub {
			c.published = true
			m := &c.message
			m.Subject, m.Reply, m.HeaderSize, m.Payload, m.Tail = op.Subject, op.Reply, op.HeaderSize, op.Payload, op.Tail
			status, alive = c.conn.PublishParsed(m), true
		} else if status = c.conn.Drain(); status == netio.More {
			status = c.execute(&op)
			alive = alive || op.Kind == protocol.Ping || op.Kind == protocol.Sub || op.Kind == protocol.Unsub
		} else {
			break // the operation is parsed again after the wait
		}
		n += size
	}
	c.message = delivery.Message{} // an idle connection must not keep the read buffer alive
	c.input = nil
	if alive {
		c.ping.lastInput.Store(c.conn.Link().BatchTime)
	}
	return n, status
}

// Missing implements [session.Codec].
func (c *codec) Missing(p []byte) int { return c.parser.Missing(p) }

// FlushEarlier implements [session.Codec].
func (c *codec) FlushEarlier() {}

// OnOutage implements [session.Codec].
func (c *codec) OnOutage() session.OutagePolicy {
	if c.conn.Type() == auth.Module { // HTTP requests, for example, share the connection, and each needs an answer
		return session.RefuseOperation
	}
	return session.WaitForGrace
}

// execute runs an operation other than a publish.
func (c *codec) execute(op *protocol.Op) netio.Status {
	if c.traced() {
		c.traceOperation(op)
	}
	switch op.Kind {
	case protocol.Ping:
		c.answerPing()
	case protocol.Pong:
		c.receivePong()
	case protocol.Sub:
		switch err := c.conn.Subscribe(string(op.Subject), string(op.Queue), op.SID); err {
		case nil:
			c.Accepted()
		case session.ErrAuthUnavailable:
			return netio.Closed
		default:
			c.conn.Report(err)
		}
	case protocol.Unsub:
		await := c.conn.Unsubscribe(op.SID, int64(op.Max))
		if op.Max <= 0 { // with a limit, the client still waits for messages
			c.conn.ForgetDenied(op.SID)
		}
		c.Accepted()
		if await != nil { // a client that drains reads the subscription only until its next PONG
			return c.conn.Offload(await)
		}
	case protocol.Connect:
		document := append([]byte(nil), op.Arg...)
		return c.conn.Offload(func() { c.connect(document) })
	case protocol.Info:
		return c.ignoreInfo(op.Arg)
	case protocol.Err:
		c.conn.Errorf("Client Error %s", op.Arg)
		c.conn.Close(session.ParseError)
		return netio.Closed
	}
	return netio.More
}

// reply sends a line in order with the client's own messages.
func (c *codec) reply(line string) {
	c.traceSent(line)
	c.conn.Reply(line)
}

// send sends a line from any goroutine.
func (c *codec) send(line string) {
	c.traceSent(line)
	c.conn.Send(line)
}

// Received traces a published message, and checks its subject in pedantic mode.
func (c *codec) Received(m *delivery.Message, published []byte) {
	if c.traced() {
		c.tracePublish(m)
	}
	if c.options.Pedantic && !subject.ValidPublish(published) {
		c.conn.Report(session.ErrInvalidPublish)
	}
}

// Accepted sends +OK in verbose mode.
func (c *codec) Accepted() {
	if c.options.Verbose {
		c.reply(protocol.OKLine)
	}
}

// NoResponders answers a request with status 503, if the client asked for that and waits for a reply.
func (c *codec) NoResponders(subject, reply []byte) {
	if !c.options.NoResponders {
		return
	}
	sub := c.conn.Publisher().FindReplySubscription(reply)
	if sub == nil {
		return
	}
	if body := c.conn.FallbackResponse(subject); body != nil {
		prefix := protocol.AppendPrefix(nil, reply, sub.Key())
		c.conn.Reply(string(protocol.AppendMessage(nil, prefix, nil, 0, body, true)))
		return
	}
	c.conn.Reply(string(protocol.AppendNoResponders(nil, reply, sub.Key(), subject)))
}
