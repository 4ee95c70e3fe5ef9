package delivery

import (
	"github.com/trellismq/trellis/core/delivery/internal/renumber"
	"github.com/trellismq/trellis/sdk/transform"
)

// This file applies package renumber to the deliveries of consumers.

// renumbered reports whether the subscription's deliveries are being renumbered.
func (s *Subscription) renumbered() bool {
	shifts := s.target.shifts.Load()
	return shifts != nil && shifts.Has((*numberedSubscription)(s))
}

// numberedSubscription is a subscription as a [renumber.Subscription].
type numberedSubscription Subscription

func (s *numberedSubscription) Closed() bool { return s.closed.Load() }

// numberedResponses are the deliveries to a subscription that one account exports as responses.
type numberedResponses struct {
	*numberedSubscription
	exporter string
}

// numbered returns the subscription under which the hooks of d renumber. Hooks that run apart from the deliver hook
// also count apart from it.
func (d *destination) numbered() renumber.Subscription {
	switch {
	case d.deferred:
		return (*numberedSubscription)(d.shadow)
	case d.hook != nil && d.hook.chain.Hook == transform.OnExport: // an import hook follows any other
		return numberedResponses{(*numberedSubscription)(d.sub), d.hook.chain.Account}
	}
	return (*numberedSubscription)(d.sub)
}

// numberOutputs records that a consumer's delivery m becomes so many messages for d. If they are renumbered, it returns
// the ack subject with the sequence of the first.
func (eg *egress) numberOutputs(d *destination, m *Message, messages int) (ack renumber.Ack, renumbered bool) {
	t := d.sub.target
	if messages == 1 && t.shifts.Load() == nil || messages != 1 && eg.from.account.takesAcks(m.Reply) {
		return ack, false
	}
	ack, ok := renumber.CutAck(m.Reply)
	if !ok {
		return ack, false
	}
	if t.shifts.Load() == nil {
		t.shifts.CompareAndSwap(nil, new(renumber.Table))
	}
	first, started := t.shifts.Load().Advance(d.numbered(), &ack, messages)
	if started { // heartbeats must pass renumber from now on
		d.sub.Invalidate()
		if d.shadow != nil {
			d.shadow.Invalidate()
		}
	}
	renumbered = first != ack.Sequence || messages > 1
	ack.Sequence = first
	return ack, renumbered
}

// renumber returns a delivery or heartbeat that no hook has seen as d must get it. It is valid until the next call.
func (eg *egress) renumber(d *destination, m *Message) *Message {
	if m.expectsAck() {
		ack, renumbered := eg.numberOutputs(d, m, 1)
		if renumbered {
			m = eg.copyOf(m)
			m.Reply = ack.WithSequence(ack.Sequence)
		}
		return m
	}
	if m.HeaderSize == 0 || m.HeaderSize != len(m.Payload) {
		return m
	}
	block := d.sub.target.shifts.Load().Heartbeat(d.numbered(), m.Header())
	if block == nil {
		return m
	}
	return eg.rebuilt(m, block, nil)
}
