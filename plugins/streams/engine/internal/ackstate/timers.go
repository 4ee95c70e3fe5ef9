package ackstate

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"time"
)

// NextDeadline returns the earliest time, in Unix nanoseconds, at which an ack wait or a delay ends.
func (s *State) NextDeadline() (at int64, ok bool) {
	s.sortAwaiting()
	at = math.MaxInt64
	for i, wait := range s.policy.AckWaits {
		if first := s.awaiting[i].first; first != 0 {
			at, ok = min(at, s.at(first).deadline(wait)), true
		}
	}
	if s.delayed.Len() > 0 {
		at, ok = min(at, s.delayed.items[0].due), true
	}
	return at, ok
}

// LastDeadline returns the latest time, in Unix nanoseconds, at which an ack wait or a delay ends, or 0 if none runs.
func (s *State) LastDeadline() (at int64) {
	s.sortAwaiting()
	for i, wait := range s.policy.AckWaits {
		if last := s.awaiting[i].last; last != 0 {
			at = max(at, s.at(last).deadline(wait))
		}
	}
	return max(at, s.delayed.latest())
}

// WaitStart returns the start, in Unix nanoseconds, of an ack wait that ends when an unacknowledged message is due.
// That is its Time, unless a nak or a timeout has ended its ack wait.
func (s *State) WaitStart(d Delivery) int64 {
	if len(s.policy.AckWaits) == 0 {
		return d.Time
	}
	wait := int64(s.ackWaitOf(d))
	switch d.Phase {
	case Delayed:
		return s.delayed.due(s.find(d.Seq)) - wait
	case Queued:
		return d.Time - wait
	}
	return d.Time
}

// ackWaitOf returns the ack wait of a message's latest delivery, or 0 if the policy has none.
func (s *State) ackWaitOf(d Delivery) time.Duration {
	waits := s.policy.AckWaits
	if len(waits) == 0 {
		return 0
	}
	return waits[min(max(int(d.Attempts), 1), len(waits))-1]
}

// deadline returns the end of the entry's ack wait, saturating instead of overflowing.
func (e *entry) deadline(wait time.Duration) int64 {
	return e.Time + min(int64(wait), math.MaxInt64-e.Time)
}

// expire retries every entry whose ack wait or delay has ended, in sequence order.
func (m *machine) expire() {
	m.sortAwaiting()
	var due []slot
	for i, wait := range m.policy.AckWaits {
		for s := m.awaiting[i].first; s != 0 && m.now-m.at(s).Time >= int64(wait); s = m.at(s).next {
			due = append(due, s)
		}
	}
	for m.delayed.Len() > 0 && m.delayed.items[0].due <= m.now {
		s := m.delayed.items[0].slot
		m.detach(s)
		m.startAckWait(s) // only so that retry finds it in a list
		due = append(due, s)
	}
	slices.SortFunc(due, func(a, b slot) int { return cmp.Compare(m.at(a).Seq, m.at(b).Seq) })
	for _, s := range due {
		m.retry(s)
	}
}

// sortAwaiting rebuilds the awaiting lists after entries were restored or the policy changed.
func (m *machine) sortAwaiting() {
	if !m.unsorted {
		return
	}
	m.unsorted = false
	var all []slot
	for s := m.first; s != 0; s = m.at(s).higher {
		if m.at(s).Phase == AwaitingAck {
			all = append(all, s)
		}
	}
	slices.SortStableFunc(all, func(a, b slot) int { return cmp.Compare(m.at(a).Time, m.at(b).Time) })
	clear(m.awaiting)
	for _, s := range all {
		m.startAckWait(s)
	}
}

// delayHeap orders the Delayed entries by due time. Each entry's prev field holds its position in the heap.
type delayHeap struct {
	table *table
	items []delayItem
	max   int64 // highest due time; 0 if it is unknown
}

type delayItem struct {
	due  int64 // Unix nanoseconds
	slot slot
}

func (h *delayHeap) add(s slot, due int64) {
	if h.max != 0 {
		h.max = max(h.max, due)
	}
	heap.Push(h, delayItem{due, s})
}

func (h *delayHeap) remove(s slot) {
	if h.due(s) == h.max {
		h.max = 0
	}
	heap.Remove(h, int(h.table.at(s).prev))
	h.table.at(s).prev = 0
}

func (h *delayHeap) due(s slot) int64 { return h.items[h.table.at(s).prev].due }

// latest returns the highest due time, or 0.
func (h *delayHeap) latest() int64 {
	if h.max == 0 {
		for _, item := range h.items {
			h.max = max(h.max, item.due)
		}
	}
	return h.max
}

// Len implements heap.Interface.
func (h *delayHeap) Len() int { return len(h.items) }

// Less implements heap.Interface.
func (h *delayHeap) Less(i, j int) bool { return h.items[i].due < h.items[j].due }

// Swap implements heap.Interface.
func (h *delayHeap) Swap(i, j int) {
	h.items[i], h.items[j] = h.items[j], h.items[i]
	h.table.at(h.items[i].slot).prev = slot(i)
	h.table.at(h.items[j].slot).prev = slot(j)
}

// Push implements heap.Interface.
func (h *delayHeap) Push(x any) {
	item := x.(delayItem)
	h.table.at(item.slot).prev = slot(len(h.items))
	h.items = append(h.items, item)
}

// Pop implements heap.Interface.
func (h *delayHeap) Pop() any {
	last := len(h.items) - 1
	item := h.items[last]
	h.items = h.items[:last]
	return item
}
