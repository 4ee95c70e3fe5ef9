package engine

import (
	"cmp"
	"math"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/cache"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

// A consumer is live while it is caught up and its client wants messages. A live consumer gets every new message,
// also one that a rollup or a limit removes before the consumer's next Fetch. For that, a copy of the message is
// retained in memory at its removal. Delivering the copy has the same effects as delivering the message just before
// the removal. A consumer with keys is never live, because such a copy could not wait for its turn.

// maxRetainedBytes bounds the copies retained for one consumer. Beyond it the consumer counts as behind.
const maxRetainedBytes = 8 << 20

// liveDelivery is the live state of one consumer.
type liveDelivery struct {
	consumer *Consumer
	enabled  bool // see Consumer.EnableLive
	active   bool
	retained []*retainedRecord // undelivered, by sequence
	bytes    int               // of retained
}

// retainedRecord is the copy of a removed message, shared by the consumers that still need it.
type retainedRecord struct {
	storage.Record
	refs int
}

// EnableLive makes the consumer deliver messages that are removed while it is caught up. The caller must call Halt
// whenever no client wants messages.
func (c *Consumer) EnableLive() {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	var pins index.Pins
	defer pins.Release()
	var next uint64
	err := c.stream.queryLocked(&pins, func() {
		if !c.deleted {
			next = c.nextMatchLocked()
		}
	})
	c.live.enabled = true
	if next == 0 && err == nil && !c.deleted {
		c.live.setActiveLocked(true)
	}
}

func (l *liveDelivery) setActiveLocked(active bool) {
	if active == l.active || !l.enabled || active && l.consumer.selection.keyed {
		return
	}
	cs := &l.consumer.stream.consumers
	if l.active = active; active {
		cs.live.Add(1)
		l.consumer.routing.enlist(roleLive)
		return
	}
	cs.live.Add(-1)
	l.dropLocked(len(l.retained))
}

// search returns the position at which a sequence is, or belongs, in retained.
func (l *liveDelivery) search(seq uint64) (int, bool) {
	return slices.BinarySearchFunc(l.retained, seq, func(r *retainedRecord, seq uint64) int {
		return cmp.Compare(r.Seq, seq)
	})
}

func (l *liveDelivery) retainLocked(r *retainedRecord) {
	s := l.consumer.stream
	at, found := l.search(r.Seq)
	if found { // several of the consumer's filters match
		return
	}
	if l.bytes > maxRetainedBytes {
		l.setActiveLocked(false)
		return
	}
	l.retained = slices.Insert(l.retained, at, r)
	l.bytes += cache.Cost(&r.Record)
	if r.refs++; r.refs == 1 {
		s.engine.tailBudget.Add(cache.Cost(&r.Record))
	}
	s.consumers.retaining.add(l.consumer)
}

// dropBeforeLocked releases the retained messages below a sequence.
func (l *liveDelivery) dropBeforeLocked(seq uint64) {
	n, _ := l.search(seq)
	l.dropLocked(n)
}

// dropLocked releases the first n retained messages.
func (l *liveDelivery) dropLocked(n int) {
	if n == 0 {
		return
	}
	s := l.consumer.stream
	for _, r := range l.retained[:n] {
		l.consumer.evictions.releasedLocked(r.Seq)
		l.bytes -= cache.Cost(&r.Record)
		if r.refs--; r.refs == 0 {
			s.engine.tailBudget.Add(-cache.Cost(&r.Record))
		}
	}
	if l.retained = slices.Delete(l.retained, 0, n); len(l.retained) == 0 {
		l.retained = nil
		delete(s.consumers.retaining, l.consumer)
	}
}

// retainFromLocked returns the lowest sequence that may have to be retained when it is removed. Older messages are
// neither in the tail cache nor in a write batch in flight.
func (cs *consumerSet) retainFromLocked() uint64 {
	if cs.live.Load() == 0 {
		return math.MaxUint64
	}
	return min(cs.announced+1, cs.stream.reader.tail.First())
}

// retainLocked copies a message that is about to be removed for the live consumers that have not delivered it.
func (cs *consumerSet) retainLocked(m index.Message) {
	s := cs.stream
	if m.Size.Bytes() > maxRetainedBytes || s.engine.tailBudget.Exceeded() {
		return
	}
	var shared *retainedRecord
	inMemory := true
	cs.routes.each(s.index, m.Subject, func(r *route) bool {
		cs.routes.visit(r, roleLive, func(c *Consumer) bool {
			if inMemory && c.live.active && m.Seq >= c.acks.Next() && m.Seq > c.acks.SelectedTo() {
				if shared == nil {
					shared = new(retainedRecord)
					shared.Record, inMemory = s.reader.cloneRecentLocked(m.Seq)
				}
				if inMemory {
					c.live.retainLocked(shared)
				}
			}
			return c.live.active
		})
		return inMemory
	})
}
