package peer

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/sdk/auth"
)

// excerptSize is how many bytes of bad input are logged.
const excerptSize = 32

// input is the [netio.Handler] of a connection. It belongs to the goroutine that reads.
type input struct {
	conn        *Conn
	link        netio.Link
	parser      peerproto.Parser
	op          peerproto.Op
	connected   bool          // CONNECT was received, or is not expected
	mayCompress bool          // an S2 stream header switches to decompression
	inflater    *decompressor // nil while the input is plain
	traced      bool          // during this batch
	busy        bool          // the batch had interest or messages
	discard     int           // bytes of an oversized message that are still to come

	implied  string // the account of a dedicated connection
	sources  map[string]*source
	current  *source   // of the previous message in this batch
	active   []*source // in this batch
	removals uint64    // Host.removals when sources was last checked
	message  delivery.Message
	received outbox.Traffic // in this batch
}

// source publishes the messages of one account.
type source struct {
	delivery.Source
	name   string
	active bool
}

var dialects = map[delivery.Kind]peerproto.Dialect{
	delivery.KindRouter: peerproto.Route, delivery.KindGateway: peerproto.Gateway, delivery.KindLeaf: peerproto.Leaf,
}

func (in *input) init(c *Conn) {
	in.conn = c
	in.connected = c.config.Solicited
	in.link.Outbox = c.target.Outbox()
	in.parser = peerproto.Parser{Dialect: dialects[c.config.Kind], MaxControlLine: c.config.Limits.MaxControlLine}
	in.parser.MaxConnectLine = c.config.Limits.MaxConnectLine
	in.parser.ImpliedAccount = c.config.Kind == delivery.KindLeaf
}

func (in *input) establish(r *Remote) {
	in.implied = r.Account
	in.parser.ImpliedAccount = r.Account != ""
	in.parser.UnsubOrigin = r.LeafSupport.UnsubOrigin || r.LeafSupport.NoOrigin
	in.parser.MaxPayload = in.conn.limits.Load().Announced().Message
	in.sources = make(map[string]*source)
	in.link.Established = true
}

// Ingest implements [netio.Handler].
func (in *input) Ingest(p []byte) (used int, status netio.Status) {
	if in.inflater != nil {
		used, status = in.inflater.ingest(p)
	} else {
		used, status = in.parse(p)
	}
	in.conn.drain.partialInput.Store(used < len(p))
	return used, status
}

// parse handles plain operations.
func (in *input) parse(p []byte) (used int, status netio.Status) {
	c := in.conn
	in.parser.MaxPayload = c.limits.Load().Announced().Message
	in.traced = c.host.log.Trace()
	for used < len(p) && !c.Closed() {
		if !in.link.Established {
			if in.mayCompress && p[used] == peerproto.StreamHeader[0] {
				in.inflater = &decompressor{plain: plainInput{in}}
				in.mayCompress = false
				n, status := in.inflater.ingest(p[used:])
				return used + n, status
			}
			if first := p[used] | 0x20; !in.connected && first != 'c' && (first != 'i' || !c.config.InfoFirst) {
				c.Errorf("%s: expected CONNECT, got %q", AuthViolation, excerpt(p[used:]))
				c.refuse(AuthFailure, AuthViolation)
				break
			}
		} else if c.leaf != nil {
			n, status := in.parseLeaf(p[used:])
			return used + n, status
		}
		n, err := in.parser.Next(p[used:], &in.op)
		if n == 0 {
			if err != nil {
				in.reject(err, p[used:])
			}
			break
		}
		used += n
		if in.traced {
			c.traceReceived(&in.op)
		}
		if in.op.Kind == peerproto.OpMessage && in.link.Established {
			in.publish(&in.op)
		} else {
			in.control(&in.op)
		}
	}
	if c.Closed() {
		return used, netio.Closed
	}
	return used, netio.More
}

// excerpt returns the start of the input's first line. A payload may follow that.
func excerpt(p []byte) []byte {
	if end := bytes.IndexByte(p, '\n'); end >= 0 {
		p = p[:end+1]
	}
	return redact(p[:min(len(p), excerptSize)])
}

// reject closes the connection after a parse error at the start of p.
func (in *input) reject(err error, p []byte) {
	c := in.conn
	c.Errorf("Invalid input: %v, at %q", err, excerpt(p))
	switch {
	case errors.Is(err, peerproto.ErrControlLine):
		c.refuse(ControlLineTooLong, fmt.Sprintf("%v: the limit is %d bytes", err, in.parser.MaxControlLine))
	case errors.Is(err, peerproto.ErrPayload):
		c.refuse(PayloadTooLarge, payloadViolation)
	case errors.Is(err, peerproto.ErrArguments):
		c.Close(ProtocolViolation)
	default:
		c.refuse(ProtocolViolation, "Unknown Protocol Operation")
	}
}

// control handles everything but the messages of an established connection.
func (in *input) control(op *peerproto.Op) {
	c := in.conn
	switch op.Kind {
	case peerproto.OpConnect:
		if !in.connected {
			in.connected = true
			c.clock.Stop(&c.authTimer)
			c.role.Connect(op.Arg)
		}
	case peerproto.OpInfo:
		if c.config.Kind == delivery.KindRouter {
			in.endSources() // so that a marker confirms the delivery of earlier messages
		}
		c.role.Info(op.Arg)
	case peerproto.OpPing:
		in.endSources() // so that PONG confirms the delivery of earlier messages
		c.Send([]byte(peerproto.PongLine))
		c.pinged()
	case peerproto.OpPong:
		c.pong()
	case peerproto.OpErr:
		c.Errorf("%s Error %s", kindNames[c.config.Kind].title, Printable(string(op.Arg)))
		if c.config.Kind != delivery.KindLeaf {
			c.CloseFor(ParseError, Printable(strings.Trim(string(op.Arg), "'")))
		} else {
			c.leaf.role.Refused(string(op.Arg))
		}
	case peerproto.OpSub, peerproto.OpUnsub, peerproto.OpMessage:
		if !in.link.Established {
			c.Fail(ProtocolViolation, "interest or message received before INFO")
			return
		}
		in.busy = true
		if !c.refusesInterest() {
			c.interest.update(op)
		}
	case peerproto.OpMark, peerproto.OpUnmark:
		if !in.link.Established || !c.target.Peer().Audiences {
			c.Fail(ProtocolViolation, "stream mark received on a connection that has not negotiated them")
		} else if !c.refusesInterest() {
			c.interest.update(op)
		}
	case peerproto.OpAccountSub, peerproto.OpAccountEnd:
		c.refusesInterest() // otherwise ignored: they matter only to a gateway that sends without knowing of interest
	}
}

func (in *input) publish(op *peerproto.Op) {
	in.received.Messages++
	in.received.Bytes += int64(len(op.Payload))
	s := in.current
	if s == nil || op.Account != nil && string(op.Account) != s.name {
		s = in.begin(op.Account)
		if s == nil {
			return
		}
	}
	s.SetOrigin(op.Origin)
	s.PublishRouted(in.messageOf(op, s.name), op.Queue)
}

// messageOf returns the message of an operation. It is valid until the next call.
func (in *input) messageOf(op *peerproto.Op, account string) *delivery.Message {
	m := &in.message
	m.Account = account
	m.Subject = op.Subject
	m.Reply = op.Reply
	m.StoredSubject = nil
	m.HeaderSize = op.HeaderSize
	m.Payload = op.Payload
	m.Tail = op.Tail
	if peerproto.IsAck(m.Reply) {
		m.Reply, m.StoredSubject = peerproto.SplitAck(m.Reply)
		m.Tail = nil
	}
	if len(m.Reply) == 0 { // more may follow; the sender of a request notices its loss
		in.conn.target.Peer().NoteMessage(cmp.Or(account, in.implied), m)
	}
	return m
}

// begin returns the source of an account, with its batch begun. It returns nil if the account is not active here.
func (in *input) begin(account []byte) *source {
	c := in.conn
	if len(in.active) == 0 {
		in.dropRemovedSources()
	}
	s := in.sources[in.implied]
	if account != nil {
		s = in.sources[string(account)]
	}
	if s == nil {
		name := c.accountOf(account)
		a := c.host.account(name)
		if a == nil {
			c.Debugf("Dropping a message for account %q, which is not in use on this server", name)
			return nil
		}
		s = &source{name: name}
		// A route does not say how the publisher is connected.
		s.Init(c.host.dispatcher, delivery.SourceConfig{
			Kind: c.config.Kind, Origin: c.origin, Type: auth.Standard, Link: &in.link, Peer: &c.target, Shared: true,
		})
		s.Bind(a, nil)
		in.sources[name] = s
	}
	if !s.active {
		in.active = append(in.active, s)
		s.active = true
		s.Begin()
	}
	in.current = s
	return s
}

// accountOf returns the account of an operation, given its account field.
func (c *Conn) accountOf(field []byte) string {
	if r := c.remote.Load(); field == nil && r != nil {
		return r.Account
	}
	return string(field)
}

func (in *input) dropRemovedSources() {
	if removals := in.conn.host.removals.Load(); removals != in.removals {
		in.removals = removals
		for name, s := range in.sources {
			if in.conn.host.account(name) != s.Account() {
				s.Close()
				delete(in.sources, name)
			}
		}
	}
}

func (in *input) endSources() {
	in.conn.leaf.endBatch()
	for _, s := range in.active {
		s.End()
		s.active = false
	}
	clear(in.active)
	in.active = in.active[:0]
	in.current = nil
	if c := in.conn; in.received.Messages > 0 {
		c.received.Add(in.received)
		c.host.received.Add(in.received)
		c.lastIn.Store(in.link.BatchTime)
		in.received = outbox.Traffic{}
	}
}

// EndBatch implements [netio.Handler].
func (in *input) EndBatch() {
	in.endSources()
	in.op = peerproto.Op{}
	in.message = delivery.Message{}
	if in.busy {
		in.busy = false
		in.conn.lastIn.Store(in.conn.clock.Now().UnixNano())
	}
}

// Missing implements [netio.Handler].
func (in *input) Missing(p []byte) int {
	if in.inflater != nil {
		return peerproto.ChunkSize(p)
	}
	return in.parser.Missing(p)
}

// Await implements [netio.Handler]. Only a leaf node connection parks, for a publish transform.
func (in *input) Await() netio.Status { return in.conn.leaf.publisher.Await() }

// Link implements [netio.Handler].
func (in *input) Link() *netio.Link { return &in.link }

// Finish implements [netio.Handler].
func (in *input) Finish(err error) {
	for _, s := range in.sources {
		s.Close()
	}
	if l := in.conn.leaf; l != nil && in.link.Established {
		l.publisher.Close()
	}
	if in.inflater != nil {
		in.inflater.reader.Release()
	}
	in.conn.finish(err)
}
