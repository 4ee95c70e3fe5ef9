package jetstream

import (
	"bytes"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// pull is the demand of a pull consumer: what its clients have asked for.
type pull struct {
	pullQueue
	pace pace
	// unserved is the connection of the latest request, or 0 if messages have been looked for since it came.
	unserved uint64
}

func newPull(c *consumer) *pull {
	p := new(pull)
	p.out = &c.out
	p.listens = func(inbox []byte) bool { return c.stream.broker.Interested(c.stream.account, subject.View(inbox)) }
	p.state = c.engine.State
	p.pin.changed = c.tellPin
	p.pace.replayed = c.stream.engine.State().Last
	return p
}

// configure implements demand.
func (p *pull) configure(c *api.ConsumerConfig) {
	p.policy, p.pin.timeout = c.PriorityPolicy, c.PriorityTimeout
	if p.policy != api.PriorityPinned {
		p.pin.clear()
	}
	if c.ReplayPolicy == api.ReplayInstant {
		p.pace.replayed = 0
	}
	p.maxPending = 0
	if c.AckPolicy != api.AckNone {
		p.maxPending = c.MaxAckPending
	}
}

// tick implements demand.
func (p *pull) tick(now int64, at func() progress) int64 {
	return min(p.pace.tick(now), p.pullQueue.tick(now, at))
}

// drained implements demand. A message that is held back is there, also for those who do not wait.
func (p *pull) drained() {
	if p.pace.rest == 0 {
		p.pullQueue.drained()
	}
}

// want implements demand. Of as many requests as could get a message it is known that somebody listens.
func (p *pull) want() int {
	p.round++
	p.unserved = 0
	most, b := p.pace.most(), backlog{}
	if p.policy == api.PriorityOverflow {
		state := p.state()
		most, b = min(most, 1), backlog{state.Remaining, state.Pending} // who may get the next one depends on this one
	}
	messages := 0
	for r := range p.all {
		if !p.alive(r) {
			p.remove(r)
		} else if p.eligible(r, b) {
			if messages += min(r.left, most); messages >= most {
				break
			}
		}
	}
	return min(messages, most)
}

// holdsOut implements demand: requests may say how much there has to be for them.
func (p *pull) holdsOut() bool { return p.policy == api.PriorityOverflow && p.first != nil }

// take implements demand.
func (p *pull) take(m *broker.Outgoing, d *engine.Delivery, now int64) bool {
	cost := size(m)
	if p.pace.slow() && !p.pace.admits(d, cost, now) {
		return false
	}
	b := backlog{remaining: d.Remaining + 1}
	if p.policy == api.PriorityOverflow {
		b.pending = p.state().Pending - 1
	}
	r := p.next(cost, b)
	if r == nil {
		return false
	}
	m.To = r.inbox
	p.hold(r, now)
	if p.pin.id != "" {
		m.Header = p.out.header(m.Header, headerPin, p.pin.id)
	}
	p.out.add(*m, d.Seq)
	p.serve(r, cost, now)
	return true
}

// lost implements demand. The requests end: a subscription that is there and gets nothing would be tried without end.
func (p *pull) lost(inbox []byte) {
	for r := range p.all {
		if bytes.Equal(r.inbox, inbox) {
			p.remove(r)
		}
	}
}

// end implements demand.
func (p *pull) end(deleted bool) {
	for r := range p.all {
		if deleted {
			p.dismiss(r, r.status(statusConsumerDeleted))
		} else {
			p.dismiss(r, r.account(statusServerShutdown))
		}
	}
}
