package delivery

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Push is the [Demand] of a push consumer. It sends as fast as it may while the deliver subject has a subscriber.
type Push struct {
	consumer Consumer
	out      *Outbox
	config   *api.ConsumerConfig
	subject  []byte // config.DeliverSubject

	bound       bool // the deliver subject has a subscriber
	heartbeatAt int64
	flow        flowControl
	pacer       pacer
	aside       Aside
	round       round

	// The latest run of withheld deliveries, in consumer sequences.
	withheldAfter, withheldTo uint64
}

// NewPush returns an unbound Push, which needs Configure before use. lastSeq is the stream's last sequence, at which a
// replay at the original pace ends.
func NewPush(c Consumer, out *Outbox, lastSeq uint64) *Push {
	return &Push{consumer: c, out: out, flow: newFlowControl(), pacer: pacer{replayUntil: lastSeq}}
}

// Configure implements [Demand].
func (p *Push) Configure(c *api.ConsumerConfig) {
	p.config, p.subject = c, []byte(c.DeliverSubject)
	p.pacer.setRate(c.RateLimit, p.consumer.MaxMessageSize())
	if c.ReplayPolicy == api.ReplayInstant {
		p.pacer.replayUntil = 0
	}
}

// Bound reports whether the deliver subject has a subscriber.
func (p *Push) Bound() bool { return p.bound }

// SetBound records whether the deliver subject has a subscriber.
func (p *Push) SetBound(bound bool, now int64) {
	if bound && !p.bound {
		p.postponeHeartbeat(now)
	}
	p.bound = bound
}

func (p *Push) postponeHeartbeat(now int64) {
	p.heartbeatAt = nanotime.Add(now, p.config.IdleHeartbeat)
}

// Tick implements [Demand].
func (p *Push) Tick(now int64) int64 {
	next := min(p.pacer.tick(now), p.tickRound(now))
	if !p.bound || p.config.IdleHeartbeat == 0 {
		return next
	}
	if p.heartbeatAt <= now {
		state := p.consumer.State()
		if state.Delivered.Consumer == p.withheldTo {
			state.Delivered.Consumer = p.withheldAfter
		}
		w := newHeartbeat(state)
		if err := p.consumer.Unavailable(); err != nil {
			w.Add(wire.HeaderUnavailable, wire.DescribeUnavailable(err))
		}
		addMissed(&w, state.Evicted)
		if p.flow.reply != "" {
			w.Add(wire.HeaderStalled, p.flow.reply)
		}
		p.out.AddStatus(broker.Outgoing{Subject: p.subject, Header: w.End()})
		p.postponeHeartbeat(now)
		p.requestAcks(1)
	}
	return min(next, p.heartbeatAt)
}

// Wanted implements [Demand].
func (p *Push) Wanted() int {
	if !p.bound || p.stalled() {
		return 0
	}
	return p.pacer.batchSize()
}

func (p *Push) stalled() bool { return p.config.FlowControl && p.flow.stalled() }

// AwaitsBacklog implements [Demand].
func (p *Push) AwaitsBacklog() bool { return false }

// Assign implements [Demand].
func (p *Push) Assign(m broker.Outgoing, d *engine.Delivery, now int64) bool {
	if p.stalled() || p.pacer.active() && !p.pacer.allow(d, messageSize(&m), now) {
		return false
	}
	m.To = p.subject
	p.out.add(m, d.Seq)
	p.postponeHeartbeat(now)
	if p.config.FlowControl && p.flow.sent(len(p.subject)+len(m.Reply)+len(m.Header)+len(m.Body)) {
		p.requestFlow()
	}
	return true
}

// Undeliverable implements [Demand].
func (p *Push) Undeliverable([]byte) { p.bound = false }

// CaughtUp implements [Demand].
func (p *Push) CaughtUp() { p.requestAcks(p.config.MaxAckPending) }

// Stop implements [Demand]. Subscribers of a push consumer get no status message.
func (p *Push) Stop(bool) {}

// AwaitsFlow reports whether reply is the subject of the outstanding flow control request.
func (p *Push) AwaitsFlow(reply string) bool { return reply == p.flow.reply }

// ConfirmFlow handles a flow control response. If the bytes sent since the request fill the window by themselves, no
// further delivery can trigger the next request, so it is sent here.
func (p *Push) ConfirmFlow(reply string) {
	if p.flow.confirm(reply) && p.flow.stalled() {
		p.requestFlow()
	}
}

// ResetFlow forgets the outstanding request and shrinks the window to its initial size.
func (p *Push) ResetFlow() { p.flow = newFlowControl() }

// requestFlow sends a flow control request.
func (p *Push) requestFlow() {
	p.flow.requested(p.consumer.NewFlowSubject())
	request := wire.Status(p.subject, wire.StatusFlowControl)
	request.Reply = []byte(p.flow.reply)
	if p.config.Sourcing { // one that never catches up gets no heartbeat
		w := wire.NewStatus(wire.StatusFlowControl)
		addMissed(&w, p.consumer.State().Evicted)
		request.Header = w.End()
	}
	p.out.AddStatus(request)
}

// requestAcks sends a flow control request if responses serve as acknowledgements and at least threshold messages
// wait for one.
func (p *Push) requestAcks(threshold int) {
	if p.config.AckPolicy == api.AckFlowControl && p.flow.reply == "" && p.consumer.State().Pending >= threshold {
		p.requestFlow()
	}
}

func addMissed(w *header.Writer, e engine.Evicted) {
	if e.Unprocessed > 0 {
		wire.AddMissed(w, e.Unprocessed, e.Highest)
	}
}
