package broker

import (
	"fmt"

	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/subject"
)

// publish takes one PUB or HPUB.
func (c *Client) publish(op *protocol.Op) Status {
	c.active = true
	p := c.source.plan(op.Subject)
	if p.mapped != nil {
		p = c.source.mapTo(p)
	}
	if p.stage != nil || c.transit != nil {
		return c.publishThrough(p, op)
	}
	return c.publishOn(p, op)
}

// take makes the source's message of an operation.
func (c *Client) take(p *plan, op *protocol.Op) *Message {
	m := &c.source.message
	m.Account = c.source.space.name
	m.Subject, m.Reply, m.HeaderSize = p.subject, op.Reply, op.HeaderSize
	m.Payload, m.tail, m.Connection = op.Payload, op.Tail, c.target.id
	c.source.in.msgs++
	c.source.in.bytes += int64(len(op.Payload))
	return m
}

// publishOn carries out p, which asks no transformer.
func (c *Client) publishOn(p *plan, op *protocol.Op) Status {
	m := c.take(p, op)
	if m.HeaderSize > 0 && c.source.asksForTrace(m.Header()) {
		c.publishTraced(p, m, op.Subject)
		return More
	}
	if c.special {
		c.publishSpecial(p, m, op.Subject)
		return More
	}
	if p.denied || isReservedReply(m.Reply) {
		if !c.admits(p, m) {
			return More
		}
	}
	if !c.source.deliver(p, m) && len(m.Reply) > 0 {
		c.nobody(m)
	}
	return More
}

// publishSpecial is publish for connections that want more than delivery:
// acknowledgements, checks, a trace. The message was published on name.
func (c *Client) publishSpecial(p *plan, m *Message, name []byte) {
	c.announce(m, name)
	if (p.denied || isReservedReply(m.Reply)) && !c.admits(p, m) {
		return
	}
	if p.passes {
		c.publishAside(p, m)
		return
	}
	if c.options.Verbose {
		c.tell(protocol.OKLine)
	}
	if !c.source.deliverSpecial(p, m) && len(m.Reply) > 0 {
		c.nobody(m)
	}
}

// publishAside is the end of publishSpecial for a message that transformers may still
// reject: what a verbose client is told of it waits for them.
func (c *Client) publishAside(p *plan, m *Message) {
	refused := c.source.refusals
	reached := c.source.deliverSpecial(p, m)
	if c.options.Verbose {
		if c.source.endRun(); c.source.refusals == refused {
			c.tell(protocol.OKLine)
		}
	}
	if !reached && len(m.Reply) > 0 {
		c.nobody(m)
	}
}

// announce logs a message that comes from a client whose messages are traced, and tells
// a client that wants it checked what is wrong with the subject.
func (c *Client) announce(m *Message, name []byte) {
	if c.target.traced.Load() {
		c.tracePublish(m)
	}
	if c.options.Pedantic && !subject.ValidPublish(name) {
		c.tell(string(protocol.AppendErr(nil, errInvalidPubSubject)))
	}
}

// isReservedReply is a cheap look at whether a reply subject may be one that
// clients must not use; admits decides.
func isReservedReply(reply []byte) bool {
	return len(reply) > 0 && (reply[0] == '_' && len(reply) > 1 && reply[1] != 'I' || reply[0] == '$')
}

// admits decides on a publish that is not plainly allowed, and tells the client
// when it is not (client protocol, publish pipeline steps 6 to 9).
func (c *Client) admits(p *plan, m *Message) bool {
	switch {
	case p.reserved, p.denied && !c.mayRespond(m.Subject):
		c.source.tracing.refuse(c.denyPublish(m.Subject))
	case !c.source.publisher().MayReply(m.Reply):
		c.errorf("Publish Violation - Reply %q", m.Reply)
		text := fmt.Sprintf("Permissions Violation for Publish with Reply of %q", m.Reply)
		c.deny(text)
		c.source.tracing.refuse(text)
	default:
		return true
	}
	return false
}

// denyPublish tells the client that it may not publish on a subject, and returns what
// it was told.
func (c *Client) denyPublish(subject []byte) string {
	c.errorf("Publish Violation - Subject %q", subject)
	text := fmt.Sprintf("Permissions Violation for Publish to %q", subject)
	c.deny(text)
	return text
}

// deny tells the client that something was not allowed; it stays connected.
func (c *Client) deny(text string) {
	c.tell(string(protocol.AppendErr(nil, text)))
}

// mayRespond reports whether subject is the reply of a message the client got,
// and uses up one response.
func (c *Client) mayRespond(subject []byte) bool {
	r := c.may().replies
	return r != nil && r.Use(subject, c.broker.time.Now())
}

// receives reports whether the client may be sent a message on subject for sub:
// a deny rule can overlap a wider subscription.
func (c *Client) receives(sub *Subscription, subject []byte) bool {
	if !sub.filtered.Load() {
		return true
	}
	rules := c.may().permissions
	return rules == nil || !rules.DeliveryDenied(subject, sub.queue)
}

// deniesStored reports whether the client must not be sent a stream's message that was stored under subject.
func (c *Client) deniesStored(sub *Subscription, subject []byte) bool {
	return c.filtersStreams.Load() && c.may().permissions.DeliveryDenied(subject, sub.queue)
}

// note is told of each message that is sent to a client that wants it looked at.
func (c *Client) note(d *destination, m *Message) {
	if len(m.Reply) > 0 {
		if may := c.may(); may.replies != nil && !may.permissions.CanPublish(m.Reply) {
			may.replies.Track(m.Reply, c.broker.time.Now())
		}
	}
	if c.target.traced.Load() {
		c.traceDelivery(d, m)
	}
}

// nobody answers a request that reached nobody, if the requester wants to know
// and waits on a plain subscription of its own (client protocol, no responders).
func (c *Client) nobody(m *Message) {
	if !c.options.NoResponders {
		return
	}
	if sub := c.awaits(m.Reply); sub != nil {
		c.source.reply(string(protocol.AppendNoResponders(nil, m.Reply, sub.key, m.Subject)))
	}
}
