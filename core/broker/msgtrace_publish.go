package broker

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/trellismq/trellis/core/protocol"
)

// publishTraced is publish for a message that may be one to trace: m, published on
// name, for which p is the plan.
func (c *Client) publishTraced(p *plan, m *Message, name []byte) {
	c.traceThrough(p, m, name, func() { c.publishSpecial(p, m, name) })
}

// traceThrough has deliver carry out p for m while it is noted what becomes of m.
func (c *Client) traceThrough(p *plan, m *Message, name []byte, deliver func()) {
	t, ok := c.traceOf(m)
	switch {
	case !ok:
	case t == nil:
		deliver()
	default:
		s := &c.source
		t.enter(c, name)
		if s.space.account.Mappings().Find(name) != nil || p.at > 0 && !bytes.Equal(p.subject, name) {
			t.remap(p.subject)
		}
		s.endRun()
		s.tracing = t
		deliver()
		s.endRun()
		s.tracing = nil
		s.flushAll() // the event comes after the message
		c.broker.traced(t)
	}
}

// traceRefused notes that a message was too large, if what came of it says that it was
// to be traced. op is what is known of it, err why the parser refused it.
func (c *Client) traceRefused(op *protocol.Op, err error) {
	var payload *protocol.PayloadError
	if !errors.As(err, &payload) || !c.source.asksForTrace(op.Payload) {
		return
	}
	m := Message{Account: c.source.space.name, Subject: op.Subject, HeaderSize: op.HeaderSize, Payload: op.Payload}
	if t, ok := c.traceOf(&m); ok && t != nil {
		t.message.Size = payload.Size
		t.enter(c, op.Subject)
		t.refuse(oversized)
		c.broker.traced(t)
	}
}

// oversized is what traces say of a message that is larger than it may be.
const oversized = "maximum payload exceeded"

// traced has the event of a trace published.
func (b *Broker) traced(t *Trace) {
	if report := b.tracer.Load(); report != nil {
		(*report)(t)
	}
}

// deliverSpecial is deliver for a message that may be traced.
func (s *Source) deliverSpecial(p *plan, m *Message) bool {
	if s.tracing == nil {
		return s.deliver(p, m)
	}
	s.endRun()
	return s.deliverMixed(p, m)
}

// untraced delivers something as if the message were not traced.
func (s *Source) untraced(deliver func() bool) bool {
	t := s.tracing
	s.tracing = nil
	accepted := deliver()
	s.tracing = t
	return accepted
}

// offerTraced is offer for a traced message. Remotes, and services without a Trace function, do not occur in traces
// and get trace-only messages too.
func (s *Source) offerTraced(d *destination, m *Message) bool {
	t, service := s.tracing, d.sub.target.service
	if d.sub.target.client == nil && (service == nil || service.trace == nil) {
		return s.untraced(func() bool { return s.offer(d, m) })
	}
	if d.shadow != nil {
		t.export(d.sub.space.name, d.name)
	}
	continues := d.shadow == nil || d.shadow.shadowed.stream.AllowTrace
	if service != nil {
		return s.offerServiceTraced(d, m, continues)
	}
	if !continues {
		return t.only || s.untraced(func() bool { return s.offer(d, m) })
	}
	why := s.against(d, m)
	switch {
	case why == noObstacle && d.sub.target.gone.Load():
		why = receiverGone
	case why == noObstacle && !t.only && !s.give(d, m):
		why = limitReached
	}
	t.leave(d, why)
	return why == noObstacle
}

// offerServiceTraced is offerTraced for a service with a Trace function, which is called if the trace continues there.
func (s *Source) offerServiceTraced(d *destination, m *Message, continues bool) bool {
	t := s.tracing
	if continues {
		seen := *d.seen(m)
		var tag [frameTag]byte
		copy(tag[:], d.sub.key)
		seen.Tag = binary.LittleEndian.Uint32(tag[:])
		if result := d.sub.target.service.trace(&seen); result != nil {
			t.events = append(t.events, &streamed{t.step("js"), result})
		}
	}
	if t.only {
		return true
	}
	// A stored copy must not start a trace of its own each time that a consumer's client passes it on.
	next := m.tracedTo(traceDisabled)
	next.Connection, next.passed = m.Connection, m.passed
	return s.untraced(func() bool { return s.offer(d, &next) })
}

// callTraced is call for a traced request, with the plan for it. The trace ends where
// the export does not allow it; who serves is not told where it is published.
func (s *Source) callTraced(c *call, p *plan, m *Message) bool {
	t := s.tracing
	t.request(c.service.space.name, m.Subject, p.subject)
	destination := traceDisabled
	if c.service.Export.AllowTrace {
		destination = s.broker.newReply(&answer{exporter: c.service.space})
	}
	if !t.only {
		next := m.tracedTo(destination)
		if c.service.Export.AllowTrace {
			return s.ask(c, p, &next)
		}
		return s.untraced(func() bool { return s.ask(c, p, &next) })
	}
	if !c.service.Export.AllowTrace {
		return false
	}
	next := *m
	next.Account, next.Subject, next.Reply = c.service.space.name, p.subject, nil
	return s.deliverMixed(p, &next)
}

// answerTraced is respond for an answer that is traced. The trace ends with it.
func (s *Source) answerTraced(a *answer, p *plan, m *Message) bool {
	t := s.tracing
	t.request(a.requester.name, p.subject, []byte(a.reply))
	if t.only {
		return false
	}
	next := m.tracedTo(traceDisabled)
	return s.untraced(func() bool { return s.respond(a, p, &next) })
}

// obstacle is what keeps a receiver from being given a message.
type obstacle uint8

// The obstacles.
const (
	noObstacle obstacle = iota
	ownMessages
	subscriptionClosed
	subjectDenied
	receiverSlow
	limitReached
	receiverGone
)

// String is how traces call it; empty for none.
func (o obstacle) String() string {
	switch o {
	case ownMessages:
		return "Not delivered because of no echo"
	case subscriptionClosed:
		return "Not delivered because subscription is closed"
	case subjectDenied:
		return "Not delivered because subscription denies this subject"
	case receiverSlow:
		return "Not delivered because fast producer not stalled and consumer is slow"
	case limitReached:
		return "Not delivered because auto-unsubscribe exceeded"
	case receiverGone:
		return "Not delivered because client is closed"
	}
	return ""
}
