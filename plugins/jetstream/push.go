package jetstream

import (
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// push is the demand of a push consumer: as long as somebody listens at its subject, it sends what it can.
type push struct {
	out     *outbox
	subject []byte
	active  bool // somebody listens

	heartbeat time.Duration
	beat      int64 // when the next one is due, Unix ns

	controlled bool
	flow       flowControl
	// settles: answers to flow control are the acknowledgements.
	settles    bool
	state      func() engine.ConsumerState
	maxPending int
	// answerAt makes a subject at which the client answers.
	answerAt func() string

	pace  pace
	burst func() int64 // bytes of the largest message there can be
}

func newPush(c *consumer) *push {
	p := &push{out: &c.out, flow: newFlowControl(), burst: c.stream.largestMessage}
	p.state = c.engine.State
	p.pace.replayed = c.stream.engine.State().Last
	p.answerAt = func() string { return c.flowPrefix + randomName()[:4] }
	return p
}

// configure implements demand.
func (p *push) configure(c *api.ConsumerConfig) {
	p.subject = []byte(c.DeliverSubject)
	p.heartbeat, p.controlled = c.IdleHeartbeat, c.FlowControl
	p.settles, p.maxPending = c.AckPolicy == api.AckFlowControl, c.MaxAckPending
	p.pace.limit(c.RateLimit, p.burst())
	if c.ReplayPolicy == api.ReplayInstant {
		p.pace.replayed = 0
	}
}

// activate notes whether somebody listens.
func (p *push) activate(active bool, now int64) {
	if active && !p.active {
		p.beat = instantAfter(now, p.heartbeat)
	}
	p.active = active
}

// tick implements demand.
func (p *push) tick(now int64, at func() progress) int64 {
	next := p.pace.tick(now)
	if !p.active || p.heartbeat == 0 {
		return next
	}
	if p.beat <= now {
		w := heartbeat(at())
		if p.flow.asked != "" {
			w.add(headerStalled, p.flow.asked)
		}
		p.out.say(status(p.subject, w))
		p.beat = instantAfter(now, p.heartbeat)
		p.askIfPending(1)
	}
	return min(next, p.beat)
}

// want implements demand.
func (p *push) want() int {
	if !p.active || p.controlled && p.flow.stalled() {
		return 0
	}
	return p.pace.most()
}

// holdsOut implements demand.
func (p *push) holdsOut() bool { return false }

// take implements demand.
func (p *push) take(m *broker.Outgoing, d *engine.Delivery, now int64) bool {
	if p.controlled && p.flow.stalled() {
		return false
	}
	if p.pace.slow() && !p.pace.admits(d, size(m), now) {
		return false
	}
	// A message that the subscriber is denied waits for its acknowledgement. Taking it back would stop the consumer.
	m.To, m.SkipDenied = p.subject, true
	p.out.add(*m, d.Seq)
	p.beat = instantAfter(now, p.heartbeat)
	if p.controlled && p.flow.sent(len(p.subject)+len(m.Reply)+len(m.Header)+len(m.Body)) {
		p.ask()
	}
	return true
}

// ask has the client answer when it has dealt with everything up to here.
func (p *push) ask() {
	p.flow.ask(p.answerAt())
	request := status(p.subject, statusWriter(statusFlowControl))
	request.Reply = []byte(p.flow.asked)
	p.out.say(request)
}

// answered notes an answer. If what was sent since the request fills the window by itself, no message will bring about the next one.
func (p *push) answered(subject string) {
	if p.flow.answered(subject) && p.flow.stalled() {
		p.ask()
	}
}

// lost implements demand.
func (p *push) lost([]byte) { p.active = false }

// askIfPending has the client say how far it is, if it is what settles messages and as many are waiting for that.
func (p *push) askIfPending(messages int) {
	if p.settles && p.flow.asked == "" && p.state().Pending >= messages {
		p.ask()
	}
}

// drained implements demand.
func (p *push) drained() { p.askIfPending(p.maxPending) }

// end implements demand. Whoever listens is not told.
func (p *push) end(bool) {}
