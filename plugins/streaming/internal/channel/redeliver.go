package channel

import (
	"context"
	"sort"
	"time"

	"github.com/trellismq/trellis/plugins/streaming/internal/wire"
)

const (
	// redeliverySlack is how early a message may be redelivered, so that close deadlines share a round.
	redeliverySlack = int64(15 * time.Millisecond)
	// maxRedeliverySpan bounds the range of sequences that is read for scattered redeliveries.
	maxRedeliverySpan = 256
)

// redeliver sends a group's expired messages again, in the order of their sequences. It reports whether new messages
// may follow.
func (d *deliverer) redeliver(ctx context.Context, g *group) bool {
	for rest := d.findExpired(g); len(rest) > 0; {
		n := sort.Search(len(rest), func(i int) bool { return rest[i]-rest[0] >= maxRedeliverySpan })
		p := d.read(ctx, rest[0], int(rest[n-1]-rest[0]+1))
		d.mu.Lock()
		if p == nil {
			g.due = min(g.due, d.now)
			d.mu.Unlock()
			return false
		}
		for ; len(rest) > 0 && (rest[0] <= p.last || p.last == 0); rest = rest[1:] {
			d.resendLocked(g, rest[0], p)
		}
		d.mu.Unlock()
	}
	return true
}

// findExpired returns the sequences that are due and whose holders are ready. It sets the group's deadline to that of
// the others; those of a holder that is not ready are found again when it is activated.
func (d *deliverer) findExpired(g *group) []uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.expired = d.expired[:0]
	if g.due > d.now || len(g.members) == 0 {
		return nil
	}
	g.due = never
	for p := range g.pending.all {
		switch {
		case !p.holder.ready:
		case p.deadline > d.now+redeliverySlack:
			g.due = min(g.due, p.deadline)
		case p.deadline > dueRecovered && g.key.queue == "" && p.holder.unhealthy.Load():
			p.deadline = d.now + int64(p.holder.ackWait)
			g.due = min(g.due, p.deadline)
		default:
			d.expired = append(d.expired, p.seq)
		}
	}
	return d.expired
}

// resendLocked redelivers one message, which is in from unless it was removed or a transform withholds it.
func (d *deliverer) resendLocked(g *group, seq uint64, from *page) {
	p := g.pending.find(seq)
	if p == nil || !p.holder.ready {
		return
	}
	if from.lostFrom > 0 && seq >= from.lostFrom {
		d.deferLostLocked(g, p)
		return
	}
	messages := from.from(seq)
	if len(messages) == 0 || messages[0].seq != seq {
		g.pending.remove(p)
		g.changed = true
		return
	}
	if d.maxSize > 0 && from.size(&messages[0])+wire.RedeliverySize(p.redeliveries+1) > d.maxSize {
		d.deferOversizedLocked(g, p)
		return
	}
	p.setLost(false)
	switch {
	case p.deadline == dueRecovered && d.steady(messages[0].time)+int64(p.holder.ackWait) > d.now+redeliverySlack:
		p.deadline = min(d.steady(messages[0].time), d.now) + int64(p.holder.ackWait)
		g.due = min(g.due, p.deadline)
		return
	case p.deadline > dueRecovered && len(g.members) > 1:
		if s := g.choose(true); s != p.holder {
			p.moveTo(s)
			g.changed = true
		}
	}
	if p.deadline += int64(p.holder.ackWait); p.deadline <= d.now+redeliverySlack {
		p.deadline = d.now + int64(p.holder.ackWait)
	}
	p.redeliveries++
	g.due = min(g.due, p.deadline)
	p.holder.Trace("Redelivering", p.seq)
	d.resend(p, from.bytes(&messages[0]))
	for _, part := range from.laterParts[seq] {
		d.resend(p, part)
	}
}

// resend sends an encoded message, marked as a redelivery.
func (d *deliverer) resend(p *pending, message []byte) {
	start := len(d.resending)
	d.resending = wire.AppendRedelivery(append(d.resending, message...), p.redeliveries)
	d.out.deliver(p.holder.inbox, d.resending[start:])
}

// steady converts a message's timestamp to steady time.
func (d *deliverer) steady(stamp int64) int64 { return stamp - int64(d.clock.Jumped()) }
