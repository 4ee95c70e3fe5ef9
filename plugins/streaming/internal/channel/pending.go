package channel

import (
	"slices"
	"sort"
)

// pending is a message that was sent and is not acknowledged.
type pending struct {
	seq          uint64
	deadline     int64         // Unix nanoseconds, or one of the constants below
	holder       *Subscription // nil: the entry is removed
	redeliveries uint32
	lost         bool // the last read found the message lost or too large
}

// Deadlines that are always due.
const (
	dueAtOnce    = 0 // redeliver to the holder
	dueRecovered = 1 // the ack wait counts from the message's timestamp, which is not known yet
)

// pendingSet holds entries in the order of their sequences. Removing one takes constant amortized time once it is
// found, and finding it does too unless the sequences have gaps.
type pendingSet struct {
	entries []pending
	head    int // the entries before it are removed
	live    int
}

// add appends an entry whose sequence is above all others.
func (s *pendingSet) add(p pending) {
	if len(s.entries) == cap(s.entries) && s.live <= len(s.entries)/2 {
		s.compact()
	}
	s.entries = append(s.entries, p)
	s.live++
	p.holder.pending++
}

// find returns the entry of a sequence, or nil. It is valid until the next add or remove.
func (s *pendingSet) find(seq uint64) *pending {
	window := s.entries[s.head:]
	if len(window) == 0 {
		return nil
	}
	i := seq - window[0].seq
	if i >= uint64(len(window)) || window[i].seq != seq {
		i = uint64(sort.Search(len(window), func(i int) bool { return window[i].seq >= seq }))
	}
	if i == uint64(len(window)) || window[i].seq != seq || window[i].holder == nil {
		return nil
	}
	return &window[i]
}

func (s *pendingSet) remove(p *pending) {
	p.setLost(false)
	p.holder.pending--
	p.holder = nil
	if s.live--; s.live == 0 {
		s.entries, s.head = s.entries[:0], 0
		return
	}
	for s.entries[s.head].holder == nil {
		s.head++
	}
}

func (s *pendingSet) compact() {
	s.entries, s.head = slices.DeleteFunc(s.entries, func(p pending) bool { return p.holder == nil }), 0
}

// all yields the entries in order. The set must not change meanwhile, but the entries may.
func (s *pendingSet) all(yield func(*pending) bool) {
	for i := s.head; i < len(s.entries); i++ {
		if p := &s.entries[i]; p.holder != nil && !yield(p) {
			return
		}
	}
}

func (p *pending) moveTo(holder *Subscription) {
	lost := p.lost
	p.setLost(false)
	p.holder.pending--
	p.holder = holder
	holder.pending++
	p.setLost(lost)
}
