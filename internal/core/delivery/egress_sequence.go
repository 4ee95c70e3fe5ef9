package delivery

import (
	"bytes"
	"maps"
	"strconv"
	"sync"

	"github.com/trellismq/trellis/internal/base/header"
)

// Ordered consumers, mirrors and sources take a gap or a repeat in the consumer sequence for a loss, and start again at
// the same message. So once a hook has dropped or split a delivery of a consumer without acknowledgements, the later
// ones are renumbered for that subscription. A failure leaves its gap, which makes the client ask again.

const lastConsumerHeader = "Nats-Last-Consumer"

// sequenceShifts holds the renumbering of a target's subscriptions.
type sequenceShifts struct {
	mu      sync.Mutex
	bySub   map[*Subscription]sequenceShift
	sweepAt int // size of bySub at which closed subscriptions are removed
}

// sequenceShift is the renumbering of one consumer's deliveries.
type sequenceShift struct {
	consumer string // its ack subjects without the metadata
	last     int64  // the latest sequence that it has sent
	offset   int64  // added to later sequences
}

// ackSubject is an ack subject, cut around its consumer sequence.
type ackSubject struct {
	consumer, before, after []byte
	sequence                int64
}

// cutAckSubject cuts "<consumer>.<deliveries>.<stream sequence>.<consumer sequence>.<time>.<pending>".
func cutAckSubject(reply []byte) (ack ackSubject, ok bool) {
	var dots [5]int // from the end
	end := len(reply)
	for i := range dots {
		end = bytes.LastIndexByte(reply[:end], '.')
		if end < 0 {
			return ack, false
		}
		dots[i] = end
	}
	sequence, err := strconv.ParseUint(string(reply[dots[2]+1:dots[1]]), 10, 62)
	return ackSubject{reply[:dots[4]], reply[:dots[2]+1], reply[dots[1]:], int64(sequence)}, err == nil
}

func (a *ackSubject) withSequence(n int64) []byte {
	reply := make([]byte, 0, len(a.before)+20+len(a.after))
	return append(strconv.AppendInt(append(reply, a.before...), n, 10), a.after...)
}

// renumbered reports whether the subscription's deliveries are being renumbered.
func (s *Subscription) renumbered() bool {
	shifts := s.target.shifts.Load()
	if shifts == nil {
		return false
	}
	_, found := shifts.find(s)
	return found
}

func (t *sequenceShifts) find(sub *Subscription) (shift sequenceShift, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	shift, found = t.bySub[sub]
	return shift, found
}

// advance records that a delivery becomes so many messages. It returns the sequence of the first, and whether this
// starts the subscription's renumbering.
func (t *sequenceShifts) advance(sub *Subscription, ack *ackSubject, messages int) (first int64, started bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	shift, found := t.bySub[sub]
	if shift.consumer != string(ack.consumer) || ack.sequence <= shift.last { // another consumer, or it was reset
		if messages == 1 {
			delete(t.bySub, sub)
			return ack.sequence, false
		}
		shift = sequenceShift{consumer: string(ack.consumer)}
	}
	first = ack.sequence + shift.offset
	shift.last = ack.sequence
	shift.offset += int64(messages - 1)
	if len(t.bySub) > t.sweepAt {
		maps.DeleteFunc(t.bySub, func(sub *Subscription, _ sequenceShift) bool { return sub.closed.Load() })
		t.sweepAt = 2*len(t.bySub) + 16
	}
	t.bySub[sub] = shift
	return first, !found
}

// numbered returns the subscription under which the hooks of d renumber. If the deliver hook is deferred, the earlier
// ones count apart from it. The result is nil if there can be none.
func (d *destination) numbered() *Subscription {
	if d.deferred {
		return d.shadow
	}
	return d.sub
}

// numberOutputs records that a consumer's delivery m becomes so many messages for d. If they are renumbered, it returns
// the ack subject with the sequence of the first.
func (eg *egress) numberOutputs(d *destination, m *Message, messages int) (ack ackSubject, renumbered bool) {
	t := d.sub.target
	if messages == 1 && t.shifts.Load() == nil || messages != 1 && eg.source.account.takesAcks(m.Reply) {
		return ack, false
	}
	ack, ok := cutAckSubject(m.Reply)
	if !ok {
		return ack, false
	}
	if t.shifts.Load() == nil {
		t.shifts.CompareAndSwap(nil, &sequenceShifts{bySub: make(map[*Subscription]sequenceShift)})
	}
	first, started := t.shifts.Load().advance(d.numbered(), &ack, messages)
	if started { // heartbeats must pass renumber from now on
		d.sub.Invalidate()
		if d.shadow != nil {
			d.shadow.Invalidate()
		}
	}
	renumbered = first != ack.sequence || messages > 1
	ack.sequence = first
	return ack, renumbered
}

// renumber returns a delivery or heartbeat that no hook has seen as d must get it. It is valid until the next call.
func (eg *egress) renumber(d *destination, m *Message) *Message {
	if m.expectsAck() {
		ack, renumbered := eg.numberOutputs(d, m, 1)
		if renumbered {
			m = eg.copyOf(m)
			m.Reply = ack.withSequence(ack.sequence)
		}
		return m
	}
	if m.HeaderSize == 0 || m.HeaderSize != len(m.Payload) {
		return m
	}
	last, err := strconv.ParseInt(string(header.Get(m.Header(), lastConsumerHeader)), 10, 63)
	shift, found := d.sub.target.shifts.Load().find(d.numbered())
	if err != nil || !found || last < shift.last {
		return m
	}
	block := header.AppendSet(nil, m.Header(), lastConsumerHeader, strconv.AppendInt(nil, last+shift.offset, 10))
	return eg.rebuilt(m, block, nil)
}
