package engine

import (
	"cmp"
	"slices"
	"sort"

	"github.com/trellismq/trellis/sdk/storage"
)

// A consumer is live while it is caught up and its client wants messages. A live consumer gets every new message,
// also one that a rollup or a limit removes before the consumer's next Take. For that, a copy of the message is
// retained in memory at its removal. Delivering the copy has the same effects as delivering the message just before
// the removal.

// maxRetainedBytes bounds the copies retained for one consumer. Beyond it the consumer counts as behind.
const maxRetainedBytes = 8 << 20

// liveState is the live delivery state of a consumer. Guarded by Stream.mu.
type liveState struct {
	enabled  bool // see Consumer.EnableLive
	active   bool
	retained []*retainedRecord // undelivered, by rising sequence
	bytes    int
}

// retainedRecord is the copy of a removed message, shared by the consumers that still need it.
type retainedRecord struct {
	storage.Record
	users int
}

func (r *retainedRecord) cost() int { return r.Size() + recordBytes }

// EnableLive makes the consumer deliver messages that are removed while it is caught up. The caller must call Halt
// whenever no client wants messages.
func (c *Consumer) EnableLive() {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	c.live.enabled = true
	for range c.wantedLocked(c.ledger.next) {
		return
	}
	c.setLiveLocked(true)
}

func (c *Consumer) setLiveLocked(active bool) {
	if active == c.live.active || !c.live.enabled {
		return
	}
	if c.live.active = active; active {
		c.stream.consumers.live.Add(1)
		return
	}
	c.stream.consumers.live.Add(-1)
	c.dropRetainedLocked(len(c.live.retained))
}

// dropRetainedLocked forgets the first n retained messages.
func (c *Consumer) dropRetainedLocked(n int) {
	if n == 0 {
		return
	}
	s, live := c.stream, &c.live
	for _, r := range live.retained[:n] {
		live.bytes -= r.cost()
		if r.users--; r.users == 0 {
			s.engine.tails.Add(-int64(r.cost()))
		}
	}
	if live.retained = slices.Delete(live.retained, 0, n); len(live.retained) == 0 {
		live.retained = nil
		delete(s.consumers.retaining, c)
	}
}

// findRetained returns the index at which a sequence is, or belongs, among the retained messages.
func (l *liveState) findRetained(seq uint64) (int, bool) {
	return slices.BinarySearchFunc(l.retained, seq, func(r *retainedRecord, seq uint64) int {
		return cmp.Compare(r.Seq, seq)
	})
}

// retainLocked keeps a copy of a message that is about to be removed for the live consumers that have not had it.
func (s *Stream) retainLocked(seq uint64) {
	k := &s.consumers
	if seq <= k.told && (len(s.tail.records) == 0 || seq < s.tail.records[0].Seq) {
		return // it is not recent
	}
	m, ok := s.index.get(seq)
	if !ok || int(m.size&^headerBit) > maxRetainedBytes || s.engine.tails.Load() > allTails {
		return
	}
	var kept *retainedRecord
	k.wanting(s.index.subjects.name(m.subject), func(c *Consumer) bool {
		if !c.live.active || seq < c.ledger.next || seq <= c.ledger.chosenTo {
			return true
		}
		if kept == nil {
			if kept = s.copyRecentLocked(seq); kept == nil {
				return false
			}
		}
		c.retainLocked(kept)
		return true
	})
}

func (c *Consumer) retainLocked(r *retainedRecord) {
	s, live := c.stream, &c.live
	at, known := live.findRetained(r.Seq)
	if known { // several of its filters match
		return
	}
	if live.bytes > maxRetainedBytes {
		c.setLiveLocked(false)
		return
	}
	live.retained = slices.Insert(live.retained, at, r)
	live.bytes += r.cost()
	if r.users++; r.users == 1 {
		s.engine.tails.Add(int64(r.cost()))
	}
	if s.consumers.retaining == nil {
		s.consumers.retaining = make(map[*Consumer]struct{})
	}
	s.consumers.retaining[c] = struct{}{}
}

// copyRecentLocked copies a message from the tail or from a step that is in flight. It returns nil if only the store
// has the message.
func (s *Stream) copyRecentLocked(seq uint64) *retainedRecord {
	r := findRecord(s.tail.records, seq)
	if r == nil && s.open != nil {
		r = findRecord(s.open.records, seq)
	}
	if r == nil {
		w := &s.settling
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, steps := range [...][]*step{w.steps, w.copying} {
			for i := len(steps) - 1; i >= 0 && r == nil; i-- {
				r = findRecord(steps[i].records, seq)
			}
		}
	}
	if r == nil {
		return nil
	}
	kept := &retainedRecord{Record: storage.Record{
		Seq: r.Seq, Time: r.Time, Subject: r.Subject, Header: r.Header, Payload: r.Payload,
	}}
	relocate(&kept.Record, make([]byte, 0, kept.Size()))
	return kept
}

// findRecord searches records that are sorted by sequence.
func findRecord(records []storage.Record, seq uint64) *storage.Record {
	at := sort.Search(len(records), func(i int) bool { return records[i].Seq >= seq })
	if at == len(records) || records[at].Seq != seq {
		return nil
	}
	return &records[at]
}

// announceRetainedLocked wakes the consumers whose first retained message is committed.
func (s *Stream) announceRetainedLocked(committed uint64) {
	for c := range s.consumers.retaining {
		if c.live.retained[0].Seq <= committed {
			c.readyLocked()
		}
	}
}

// giveRetainedLocked counts a retained message as delivered. No acknowledgement is awaited, as the message is gone.
func (c *Consumer) giveRetainedLocked(d *Delivery) {
	l := c.ledger
	l.give(d.Seq)
	d.Attempts, d.Position = 1, l.delivered.Consumer
	if place := l.find(d.Seq); place != 0 {
		c.vanishLocked(place)
	}
}
