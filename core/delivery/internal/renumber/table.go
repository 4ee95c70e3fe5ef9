package renumber

import (
	"maps"
	"strconv"
	"sync"

	"github.com/trellismq/trellis/internal/base/header"
)

const lastConsumerHeader = "Nats-Last-Consumer"

// Subscription identifies a subscription, and must be comparable.
type Subscription interface{ Closed() bool }

// Table holds the renumbering of one connection's subscriptions. The zero value is empty.
type Table struct {
	mu      sync.Mutex // guards the fields below
	bySub   map[Subscription]sequenceShift
	sweepAt int // size of bySub at which closed subscriptions are removed
}

// sequenceShift is the renumbering of one consumer's deliveries.
type sequenceShift struct {
	consumer string // its ack subjects without the metadata
	last     int64  // the latest sequence that it has sent
	offset   int64  // added to later sequences
}

func (t *Table) find(sub Subscription) (shift sequenceShift, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	shift, found = t.bySub[sub]
	return shift, found
}

// Advance records that a delivery becomes so many messages. It returns the sequence of the first, and whether this
// starts the subscription's renumbering.
func (t *Table) Advance(sub Subscription, ack *Ack, messages int) (first int64, started bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	shift, found := t.bySub[sub]
	if shift.consumer != string(ack.consumer) || ack.Sequence <= shift.last { // another consumer, or it was reset
		if messages == 1 {
			delete(t.bySub, sub)
			return ack.Sequence, false
		}
		shift = sequenceShift{consumer: string(ack.consumer)}
	}
	first = ack.Sequence + shift.offset
	shift.last = ack.Sequence
	shift.offset += int64(messages - 1)
	if len(t.bySub) > t.sweepAt {
		maps.DeleteFunc(t.bySub, func(sub Subscription, _ sequenceShift) bool { return sub.Closed() })
		t.sweepAt = 2*len(t.bySub) + 16
	}
	if t.bySub == nil {
		t.bySub = make(map[Subscription]sequenceShift)
	}
	t.bySub[sub] = shift
	return first, !found
}

// Has reports whether the deliveries of a subscription are being renumbered.
func (t *Table) Has(sub Subscription) bool {
	_, found := t.find(sub)
	return found
}

// Heartbeat returns the header block of a heartbeat as a subscription must get it, or nil if it needs no change.
func (t *Table) Heartbeat(sub Subscription, block []byte) []byte {
	last, err := strconv.ParseInt(string(header.Get(block, lastConsumerHeader)), 10, 63)
	shift, found := t.find(sub)
	if err != nil || !found || last < shift.last {
		return nil
	}
	return header.AppendSet(nil, block, lastConsumerHeader, strconv.AppendInt(nil, last+shift.offset, 10))
}
