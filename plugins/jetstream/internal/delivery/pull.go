package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Pull is the [Demand] of a pull consumer. It serves waiting requests round-robin, one message at a time.
type Pull struct {
	consumer Consumer
	out      *Outbox
	config   *api.ConsumerConfig

	queue requestQueue
	pin   pin
	pacer pacer

	history history
	aside   Aside

	lastAdmitted *request // nil if the last request was rejected
	catchUps     uint64   // calls of CaughtUp

	generation uint64 // each request's inbox is checked for interest once per generation
	deadline   int64  // no request or pin needs attention before this time
	expiredAt  int64  // when a request last expired
	prunedAt   int64  // when a full queue was last pruned
}

// NewPull returns a Pull without requests, which needs Configure before use. lastSeq is the stream's last sequence, at
// which a replay at the original pace ends.
func NewPull(c Consumer, out *Outbox, lastSeq uint64) *Pull {
	return &Pull{consumer: c, out: out, pacer: pacer{replayUntil: lastSeq}}
}

// Configure implements [Demand].
func (p *Pull) Configure(c *api.ConsumerConfig) {
	p.config = c
	if c.PriorityPolicy != api.PriorityPinned {
		p.pin = pin{}
	}
	if c.ReplayPolicy == api.ReplayInstant {
		p.pacer.replayUntil = 0
	}
}

// Waiting returns the number of waiting requests.
func (p *Pull) Waiting() int { return p.queue.length }

// Deadline returns when a request or the pin next needs a Tick. Assign may make it earlier.
func (p *Pull) Deadline() int64 { return p.deadline }

// LastExpiry returns when a request last expired, or 0.
func (p *Pull) LastExpiry() int64 { return p.expiredAt }

// Tick implements [Demand].
func (p *Pull) Tick(now int64) int64 {
	unblocked := p.pacer.tick(now)
	p.expire(now)
	return min(unblocked, p.deadline, p.history.tick(now))
}

// expire ends the requests and the pin that have timed out, and sends the heartbeats that are due.
func (p *Pull) expire(now int64) {
	if now < p.deadline {
		return
	}
	p.deadline = p.expirePin(now)
	for r := range p.queue.all {
		if r.expiresAt != 0 && r.expiresAt <= now {
			p.expiredAt = now
			p.finish(r, r.statusWithRemainder(wire.StatusTimeout))
			continue
		}
		isIdle := r.heartbeatAt != 0 && r.heartbeatAt <= now
		if isIdle && r.NoWait && r.served && p.blockedByAcks() {
			// Its client may acknowledge nothing before the request has ended, as in a fetch of nats.py.
			p.finish(r, wire.Status(r.inbox, wire.StatusNoMessages))
			continue
		}
		if isIdle {
			w := newHeartbeat(p.consumer.State())
			p.out.AddStatus(broker.Outgoing{Subject: r.inbox, Header: w.End()})
			r.postponeHeartbeat(now)
		}
		p.deadline = min(p.deadline, r.deadline())
	}
}

// Prune silently removes the requests whose inbox has no subscriber.
func (p *Pull) Prune() {
	p.generation++
	for r := range p.queue.all {
		if !p.hasInterest(r) {
			p.queue.remove(r)
		}
	}
}

// shortQueue is the number of requests up to which checking all their inboxes is cheaper than asking the engine how
// many messages there are.
const shortQueue = 8

// Wanted implements [Demand]. It checks the interest of only as many requests as can be served.
func (p *Pull) Wanted() int {
	p.generation++
	limit, b := p.pacer.batchSize(), backlog{}
	if p.config.PriorityPolicy == api.PriorityOverflow {
		state := p.consumer.State()
		b = backlog{state.Remaining, state.Pending}
		limit = p.overflowLimit(limit, b)
	} else if p.queue.length > shortQueue {
		state := p.consumer.State()
		limit = int(min(uint64(limit), max(state.Remaining+uint64(state.Queued+p.aside.waiting), 1)))
	}
	wanted := 0
	for r := range p.queue.all {
		if !p.hasInterest(r) {
			p.queue.remove(r)
		} else if p.eligible(r, b) {
			if wanted += min(r.messagesLeft, limit); wanted >= limit {
				break
			}
		}
	}
	return min(wanted, limit)
}

// AwaitsBacklog implements [Demand].
func (p *Pull) AwaitsBacklog() bool {
	return p.config.PriorityPolicy == api.PriorityOverflow && p.queue.length > 0
}

// Assign implements [Demand].
func (p *Pull) Assign(m broker.Outgoing, d *engine.Delivery, now int64) bool {
	size := messageSize(&m)
	if p.pacer.active() && !p.pacer.allow(d, size, now) {
		return false
	}
	b := backlog{pending: d.Remaining + 1}
	if p.config.PriorityPolicy == api.PriorityOverflow {
		b.ackPending = p.consumer.State().Pending - 1
	}
	readers := p.aside.readersOf(d.Seq)
	r := p.pick(size, b, readers)
	if r == nil && len(readers) > 0 { // it would block the others if it stayed in front of the engine's queue
		r = p.pick(size, b, nil)
	}
	if r == nil {
		return false
	}
	m.To = r.inbox
	p.pinIfFree(r, now)
	if p.pin.id != "" {
		m.Header = p.out.withField(m.Header, wire.HeaderPinID, p.pin.id)
	}
	p.out.add(m, d.Seq)
	p.history.add(r, d.Position, now)
	p.charge(r, size, now)
	return true
}

// pick returns the request that gets a message of this size, or nil. It ends the requests in front of that one which
// have lost their subscriber or have too few bytes left. It leaves out the requests of some readers.
func (p *Pull) pick(size int, b backlog, except []string) *request {
	for {
		waiting := p.queue.length
		r := p.pickFirst(size, b, except)
		if r != nil || p.queue.length == waiting { // a request that has ended may have been the predecessor of another
			return r
		}
	}
}

func (p *Pull) pickFirst(size int, b backlog, except []string) *request {
	for r := range p.queue.all {
		switch {
		case !p.hasInterest(r):
			p.queue.remove(r)
		case !p.eligible(r, b), p.awaitsPredecessor(r), slices.Contains(except, r.reader):
		case r.MaxBytes > 0 && size > r.bytesLeft:
			p.finish(r, r.statusWithRemainder(wire.StatusExceedsMaxBytes))
		default:
			return r
		}
	}
	return nil
}

// charge counts a message against a request, which then moves to the back of the queue or is complete.
func (p *Pull) charge(r *request, size int, now int64) {
	p.queue.remove(r)
	r.messagesLeft--
	r.served = true
	r.postponeHeartbeat(now)
	if r.MaxBytes > 0 {
		r.bytesLeft -= size
	}
	switch {
	case r.messagesLeft > 0 && (r.MaxBytes == 0 || r.bytesLeft > 0):
		p.enqueue(r)
	case r.messagesLeft == 0 && r.bytesLeft > 0:
		p.out.AddStatus(r.statusWithRemainder(wire.StatusBatchCompleted))
	default:
		r.usedUp = true
	}
}

// Undeliverable implements [Demand]. It ends the requests of that inbox: a subscription that exists but receives
// nothing would otherwise be retried forever.
func (p *Pull) Undeliverable(inbox []byte) {
	for r := range p.queue.all {
		if bytes.Equal(r.inbox, inbox) {
			p.queue.remove(r)
		}
	}
}

// CaughtUp implements [Demand]. It ends the no_wait requests, unless messages exist and are only held back by the
// pacer or by max_ack_pending.
func (p *Pull) CaughtUp() {
	p.catchUps++
	if p.queue.noWait == 0 || p.pacer.blockedUntil != 0 {
		return
	}
	for r := range p.queue.all {
		if !r.endsWhenCaughtUp() {
			continue
		}
		if p.blockedByAcks() {
			return
		}
		p.finish(r, wire.Status(r.inbox, wire.StatusNoMessages))
	}
}

func (p *Pull) blockedByAcks() bool {
	if p.config.AckPolicy == api.AckNone || p.config.MaxAckPending <= 0 {
		return false
	}
	state := p.consumer.State()
	return state.Pending-state.Aside >= p.config.MaxAckPending && state.Remaining > 0
}

// Stop implements [Demand].
func (p *Pull) Stop(deleted bool) {
	for r := range p.queue.all {
		if deleted {
			p.finish(r, wire.Status(r.inbox, wire.StatusConsumerDeleted))
		} else {
			p.finish(r, r.statusWithRemainder(wire.StatusServerShutdown))
		}
	}
}

// Inboxes returns the reply subjects of the waiting requests.
func (p *Pull) Inboxes() (inboxes []string) {
	for r := range p.queue.all {
		inboxes = append(inboxes, string(r.inbox))
	}
	return inboxes
}

// Abandon removes the waiting requests without a status, and returns their reply subjects.
func (p *Pull) Abandon() []string {
	inboxes := p.Inboxes()
	for r := range p.queue.all {
		p.queue.remove(r)
	}
	return inboxes
}

func (p *Pull) enqueue(r *request) {
	p.queue.push(r, p.config.PriorityPolicy == api.PriorityPrioritized)
	p.deadline = min(p.deadline, r.deadline())
}

// finish removes a request and sends its client a final status.
func (p *Pull) finish(r *request, status broker.Outgoing) {
	p.queue.remove(r)
	p.out.AddStatus(status)
}

// hasInterest reports whether the request's inbox has a subscriber. It asks the broker once per generation, so the
// caller must remove a request for which it returns false.
func (p *Pull) hasInterest(r *request) bool {
	if r.checked == p.generation {
		return true
	}
	r.checked = p.generation
	if r.specific {
		return p.consumer.HasSpecificInterest(r.inbox)
	}
	return p.consumer.HasInterest(r.inbox)
}
