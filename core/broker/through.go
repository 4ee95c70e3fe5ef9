package broker

import "github.com/trellismq/trellis/core/protocol"

// publishThrough takes one PUB or HPUB for which p asks a transformer, or that may have
// to wait for messages which are on their way through some.
func (c *Client) publishThrough(p *plan, op *protocol.Op) Status {
	doubtful := p.denied || isReservedReply(op.Reply)
	plain := !doubtful && !c.special && op.HeaderSize == 0 && !c.transit.busy()
	if next := p.sole; plain && next != nil && next.stage == nil && next.fresh(&c.source) {
		m := c.take(next, op)
		if !c.source.deliver(next, m) && len(m.Reply) > 0 {
			c.nobody(m)
		}
		return More
	}
	if c.transit.busy() && (p.stage == nil || p.turn != nil || doubtful) {
		if status := c.pump(); status != More {
			c.transit.postpone(op, p)
			return status
		}
	}
	if p.stage == nil {
		return c.publishOn(p, op)
	}
	m := c.take(p, op)
	if c.special {
		c.announce(m, op.Subject)
	}
	if doubtful && !c.admits(p, m) {
		return More
	}
	if p.turn != nil {
		return c.publishTurned(p, m, op.Subject)
	}
	c.setOut(p, m, op.Subject)
	if len(c.transit.queue) >= runItems {
		return c.pump()
	}
	return More
}

// publishTurned carries out what a transformer has answered about p's subject. Most
// messages become one other, and nothing else is asked about that.
func (c *Client) publishTurned(p *plan, m *Message, name []byte) Status {
	i := p.turn.draw(&c.source)
	a := &p.turn.alternatives[i]
	if len(a.plans) == 1 && !a.once {
		if next := a.plans[0].refreshed(&c.source); next.stage == nil {
			m.Subject = next.subject
			f := family{name: name}
			c.land(next, m, &f)
			c.conclude(&f, m)
			return More
		}
	}
	c.setOut(p, m, name)
	c.apply(p, i, c.transit.queue[c.transit.done])
	c.requeue(1)
	return c.pump()
}

// land has m arrive, which is one of the messages of f.
func (c *Client) land(p *plan, m *Message, f *family) {
	s := &c.source
	refused := s.refusals
	if c.arrive(p, m, f.name) {
		f.reached = true
	} else {
		f.stranded = true
	}
	if p.passes && c.options.Verbose {
		s.endRun() // what the client is told next waits for the transformers in front of receivers
		f.refused = f.refused || s.refusals != refused
	}
}

// arrive delivers a message, published on name, that has its way through transformers
// behind it, and reports whether it reached anybody.
func (c *Client) arrive(p *plan, m *Message, name []byte) bool {
	s := &c.source
	if m.HeaderSize == 0 || !s.asksForTrace(m.Header()) {
		return s.deliver(p, m)
	}
	reached := false
	c.traceThrough(p, m, name, func() { reached = s.deliverSpecial(p, m) })
	return reached
}
