package ackstate

import (
	"fmt"
	"math"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
)

// Position is a point in both the consumer's sequence, which also counts redeliveries, and the stream's sequence.
type Position struct{ Consumer, Stream uint64 }

// Mode says what acknowledges a message.
type Mode uint8

// The modes.
const (
	AckExplicit Mode = iota // its own acknowledgement
	AckNone                 // its delivery
	AckAll                  // its own acknowledgement, or that of a higher sequence
)

// Policy holds the consumer settings that affect the state machine.
type Policy struct {
	Mode Mode
	// AckWaits are the ack waits after the first delivery, the second, and so on; the last one repeats. Empty: no
	// timed redelivery.
	AckWaits    []time.Duration
	MaxDeliver  uint32 // deliveries per message; 0: unlimited
	DeadLetters bool   // exhausted and terminated messages wait to be stored as dead letters
}

// machine applies changes. Each method that returns a bool reports whether the change was possible.
type machine struct {
	policy Policy

	delivered Position
	next      uint64 // lowest stream sequence not yet considered for delivery; above delivered.Stream
	now       int64  // Unix nanoseconds; never decreases

	// A consumer that starts with the last message of each subject delivers, up to selectedTo, only the sequences in
	// selected, which is sorted.
	selected   []uint64
	selectedTo uint64

	table             // all unacknowledged messages
	lowestOpen   slot // the pending or held entry with the lowest sequence
	afterLastAck slot // the entry above the one that was removed last; see opAckNext

	awaiting []list    // entries in AwaitingAck: one list per ack wait, each ordered by delivery time
	unsorted bool      // the awaiting lists need sortAwaiting
	delayed  delayHeap // entries in Delayed
	queue    list      // entries in Queued, in redelivery order

	pending     int
	held        int
	aside       int
	peakHeld    int // since the table was last empty
	redelivered int // entries with more than one attempt
	skipped     Skipped
	keys        *keyTable // nil unless the owner keeps order per key

	// TrackAcked makes the machine collect Acked.
	TrackAcked bool
	// Acked and NewlyExhausted collect the sequences that changes have acknowledged or exhausted. The owner reads and
	// truncates them.
	Acked, NewlyExhausted []uint64
}

func (m *machine) reset(at Position) {
	clear(m.awaiting)
	m.delivered, m.next, m.now = at, at.Stream+1, 0
	m.selected, m.selectedTo = nil, 0
	m.table, m.lowestOpen, m.afterLastAck, m.unsorted = table{}, 0, 0, false
	m.delayed = delayHeap{table: &m.table}
	m.queue, m.pending, m.redelivered = list{}, 0, 0
	m.held, m.peakHeld = 0, 0
	m.aside = 0
	m.skipped = Skipped{}
	m.keys = nil
}

// apply performs one change. After an error the state is undefined.
func (m *machine) apply(c change) error {
	ok := true
	switch args := c.args; c.op {
	case opReset:
		if args[1] >= math.MaxInt64 { // earlier versions stored any start sequence
			args[1] = layout.MaxSequence
		}
		m.reset(Position{args[0], args[1]})
	case opClock:
		if ok = args[0] <= uint64(math.MaxInt64-m.now); ok {
			m.now += int64(args[0])
		}
	case opSkip, opAdvance:
		if ok = args[0] <= math.MaxInt64-m.next; ok {
			m.next += args[0]
			if c.op == opAdvance {
				m.delivered.Stream = m.next - 1
			}
		}
	case opSelect, opSelectTo:
		ok = m.extendSelection(c.op, args[0])
	case opDeliverNoAck:
		ok = m.deliverNoAck(args[0], args[1])
	case opDeliver:
		ok = m.deliver(args[0], 1)
	case opDeliverNext:
		ok = m.deliver(1, args[0])
	case opRedeliver:
		ok = m.redeliver(args[0])
	case opAckNext:
		ok = m.ackNext(args[0])
	case opAckThrough:
		if ok = args[0] <= m.delivered.Stream; ok {
			m.ackThrough(m.delivered.Stream - args[0])
		}
	case opExpire:
		m.expire()
	case opRewind:
		ok = m.rewind(args[0], args[1])
	case opRetreat:
		ok = m.retreat(args[0])
	case opRestore:
		ok = m.restore(args[0], args[1], args[2], args[3])
	case opRestoreNext:
		ok = m.restoreNext(args[0])
	case opHoldNew:
		ok = m.holdNew(args[0])
	case opCountSkipped:
		m.skipped.Messages += args[0]
		m.skipped.Failures += args[1]
	default:
		ok = m.applyToEntry(m.find(m.delivered.Stream-args[0]), c)
	}
	if !ok {
		return fmt.Errorf("%w: impossible change %v", ErrCorrupt, c)
	}
	return nil
}

// applyToEntry performs a change that concerns one message.
func (m *machine) applyToEntry(s slot, c change) bool {
	if s == 0 {
		return false
	}
	switch c.op {
	case opAck:
		m.ack(s)
		return true
	case opDeadLetter:
		m.setPhase(s, DeadLetterExhausted+Phase(c.args[1]&1))
		return true
	case opExhaust:
		m.setPhase(s, Exhausted)
		return true
	case opDeliverHeld:
		return m.deliverHeld(s)
	}
	if !m.at(s).Pending() {
		return false
	}
	switch c.op {
	case opNak:
		m.retry(s)
	case opDelay:
		m.setPhase(s, Delayed)
		m.delayed.add(s, m.now+int64(min(c.args[1], uint64(math.MaxInt64-m.now))))
	case opProgress:
		m.detach(s)
		m.at(s).Time = m.now
		m.startAckWait(s)
	case opReturn:
		return m.undeliver(s)
	case opQueue:
		m.enqueue(s)
	case opHold:
		m.hold(s)
	default:
		return false
	}
	return true
}

func (m *machine) extendSelection(op op, distance uint64) bool {
	from := m.next - 1
	if op == opSelect && len(m.selected) > 0 {
		from = max(from, m.selected[len(m.selected)-1])
	}
	if distance == 0 || distance > math.MaxInt64-from {
		return false
	}
	if op == opSelectTo {
		m.selectedTo = from + distance
	} else {
		m.selected = append(m.selected, from+distance)
	}
	return true
}

func (m *machine) deliverNoAck(count, distance uint64) bool {
	seq := m.delivered.Stream + distance
	if count == 0 || distance > math.MaxInt64 || seq < m.next || seq-m.delivered.Stream < count {
		return false
	}
	m.delivered, m.next = Position{m.delivered.Consumer + count, seq}, seq+1
	return true
}

// deliver records the first delivery of count consecutive sequences, starting at distance above delivered.Stream.
func (m *machine) deliver(distance, count uint64) bool {
	if distance == 0 || distance > math.MaxInt64-m.delivered.Stream-maxRun ||
		m.delivered.Stream+distance < m.next || count > maxRun {
		return false
	}
	m.delivered.Stream += distance - 1
	for range count {
		m.delivered.Stream++
		m.delivered.Consumer++
		m.addPending(Delivery{Seq: m.delivered.Stream, ConsumerSeq: m.delivered.Consumer, Time: m.now, Attempts: 1})
	}
	m.next = m.delivered.Stream + 1
	return true
}

// addPending inserts an entry above all others and starts its ack wait.
func (m *machine) addPending(d Delivery) {
	s, e := m.insert(d.Seq)
	e.Delivery = d
	m.pending++
	if d.Attempts > 1 {
		m.redelivered++
	}
	if m.lowestOpen == 0 {
		m.lowestOpen = s
	}
	m.startAckWait(s)
}

func (m *machine) redeliver(count uint64) bool {
	for range count {
		s := m.queue.first
		if s == 0 {
			return false
		}
		m.unlink(&m.queue, s)
		m.countDelivery(s)
	}
	return true
}

// countDelivery records another delivery of a detached entry.
func (m *machine) countDelivery(s slot) {
	e := m.at(s)
	e.Time = m.now
	if e.Attempts++; e.Attempts == 2 {
		m.redelivered++
	}
	m.delivered.Consumer++
	m.startAckWait(s)
}

// startAckWait puts a detached pending entry into AwaitingAck.
func (m *machine) startAckWait(s slot) {
	e := m.at(s)
	e.Phase = AwaitingAck
	m.pushBack(m.awaitingList(e), s)
}

// awaitingList returns the list for the ack wait that applies to e.
func (m *machine) awaitingList(e *entry) *list {
	return &m.awaiting[min(max(int(e.Attempts), 1), len(m.awaiting))-1]
}

// detach takes an entry out of the list or heap of its phase.
func (m *machine) detach(s slot) {
	switch e := m.at(s); e.Phase {
	case AwaitingAck:
		m.unlink(m.awaitingList(e), s)
	case Delayed:
		m.delayed.remove(s)
		m.unmarkAside(e)
	case Queued:
		m.unlink(&m.queue, s)
	case Held:
		m.held--
		m.unmarkReady(s)
	}
}

// setPhase detaches an entry and changes its phase. The caller adds it to the list or heap of the new phase.
func (m *machine) setPhase(s slot, phase Phase) {
	m.detach(s)
	e := m.at(s)
	if e.open() && phase > Queued {
		m.close(s)
	}
	e.Phase = phase
}

func (m *machine) enqueue(s slot) {
	m.setPhase(s, Queued)
	m.pushBack(&m.queue, s)
}

// close updates the pending count, the ack floor and the key table for a detached entry that stops being open.
func (m *machine) close(s slot) {
	if m.at(s).Pending() {
		m.pending--
	}
	if s == m.lowestOpen {
		m.lowestOpen = m.nextOpen(s)
	}
	if m.keys != nil {
		m.releaseKey(s)
	}
}

// nextOpen returns the lowest pending or held entry above s, or 0.
func (m *machine) nextOpen(s slot) slot {
	for s = m.at(s).higher; s != 0 && !m.at(s).open(); {
		s = m.at(s).higher
	}
	return s
}

func (m *machine) ack(s slot) {
	if m.TrackAcked {
		m.Acked = append(m.Acked, m.at(s).Seq)
	}
	m.discard(s)
}

// discard removes an entry in any phase.
func (m *machine) discard(s slot) {
	m.detach(s)
	e := m.at(s)
	if e.open() {
		m.close(s)
	}
	if e.Attempts > 1 {
		m.redelivered--
	}
	m.afterLastAck = e.higher
	m.remove(s)
	if m.first == 0 && m.peakHeld > 0 {
		m.shrinkKeys()
	}
}

func (m *machine) ackNext(count uint64) bool {
	for range count {
		if m.afterLastAck == 0 {
			return false
		}
		m.ack(m.afterLastAck)
	}
	return true
}

func (m *machine) ackThrough(seq uint64) {
	for s := m.first; s != 0 && m.at(s).Seq <= seq; {
		higher := m.at(s).higher
		if !m.at(s).DeadLetterPending() {
			m.ack(s)
		}
		s = higher
	}
}

// atLimit reports whether a message has used up its deliveries.
func (m *machine) atLimit(e *entry) bool {
	return m.policy.MaxDeliver != 0 && e.Attempts >= m.policy.MaxDeliver
}

// retry queues a pending entry for redelivery, or exhausts it at the delivery limit.
func (m *machine) retry(s slot) {
	e := m.at(s)
	switch {
	case !m.atLimit(e):
		m.enqueue(s)
		return
	case m.policy.DeadLetters:
		m.setPhase(s, DeadLetterExhausted)
	default:
		m.setPhase(s, Exhausted)
	}
	m.NewlyExhausted = append(m.NewlyExhausted, e.Seq)
}
