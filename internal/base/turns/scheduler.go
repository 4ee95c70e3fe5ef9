package turns

import (
	"container/heap"
	"time"
)

const (
	// Small is the number of in-flight bytes up to which a flow bypasses the window.
	Small = 64 << 10
	// minWindow is the minimum window size in bytes, unless Limit is lower.
	minWindow = 1 << 20
	// The window shrinks when a write's latency exceeds minDelay, delayFactor times the minimum latency, and what the
	// baseline tolerates.
	minDelay    = 5 * time.Millisecond
	delayFactor = 4
	// soleDelay replaces minDelay once soleBytes have been offered with only one flow active.
	soleDelay = 50 * time.Millisecond
	soleBytes = 8 << 20
)

// Scheduler admits writes of type T to a shared resource by fair queueing. K identifies a flow. It is not safe for
// concurrent use.
type Scheduler[K comparable, T any] struct {
	// Limit is the maximum window size in bytes. Small flows may exceed it by a quarter.
	Limit int

	window   int
	active   int           // bytes in flight: admitted and not yet completed
	shortest time.Duration // minimum latency of a large write; 0 before the first sample
	sole     int           // bytes offered since two flows were last active, capped at soleBytes
	flows    map[K]flow    // flows with in-flight or queued writes
	baseline baseline
	held     writes[K, T]
	clock    uint64 // virtual time: the finish tag of the last dequeued write
}

type flow struct {
	active, held int    // bytes in flight and bytes queued
	tag          uint64 // finish tag of the flow's last queued write
}

// write is a queued write. Writes are admitted in the order of their finish tags.
type write[K comparable, T any] struct {
	key   K
	size  int
	tag   uint64
	value T
}

// Holding reports whether any write is queued.
func (s *Scheduler[K, T]) Holding() bool { return len(s.held) > 0 }

// Holds reports whether a flow has queued writes.
func (s *Scheduler[K, T]) Holds(key K) bool { return s.flows[key].held > 0 }

// IsSmall reports whether a flow has no queued writes and stays within the small-flow limit after one more write.
func (s *Scheduler[K, T]) IsSmall(key K, size int) bool {
	f := s.flows[key]
	return f.held == 0 && f.active+size <= min(Small, s.Limit/16)
}

func (s *Scheduler[K, T]) currentWindow() int { return min(max(s.window, minWindow), s.Limit) }

// Offer submits a write of a positive size, and reports whether it is admitted immediately. Otherwise the write is
// queued, and Next returns it later.
func (s *Scheduler[K, T]) Offer(key K, size int, value T) bool {
	if s.flows == nil {
		s.flows = make(map[K]flow)
	}
	enters := s.active < s.currentWindow() && !s.Holding() || s.IsSmall(key, size) && s.active < s.Limit+s.Limit/4
	f := s.flows[key]
	if enters {
		f.active += size
		s.active += size
	} else {
		f.held += size
		f.tag = max(f.tag, s.clock) + uint64(size)
		heap.Push(&s.held, write[K, T]{key, size, f.tag, value})
	}
	s.flows[key] = f
	if len(s.flows) > 1 {
		s.sole = 0
	} else {
		s.sole = min(s.sole+size, soleBytes)
	}
	return enters
}

// Next dequeues and admits a write if the window has room. Call it after Done until it reports false.
func (s *Scheduler[K, T]) Next() (value T, ok bool) {
	if s.active >= s.currentWindow() || s.baseline.draining > 0 {
		return value, false
	}
	return s.Force()
}

// Force is like Next, but ignores the window.
func (s *Scheduler[K, T]) Force() (value T, ok bool) {
	if !s.Holding() {
		return value, false
	}
	w := heap.Pop(&s.held).(write[K, T])
	f := s.flows[w.key]
	f.held -= w.size
	f.active += w.size
	s.flows[w.key] = f
	s.active += w.size
	s.clock = w.tag
	return w.value, true
}

// Done completes an admitted write. took is its latency since admission, or 0 if that is not a valid sample.
func (s *Scheduler[K, T]) Done(key K, size int, took time.Duration) {
	if took > 0 {
		s.adapt(size, took)
	}
	s.baseline.complete(size)
	s.active -= size
	f := s.flows[key]
	f.active -= size
	if f.active == 0 && f.held == 0 {
		delete(s.flows, key)
	} else {
		s.flows[key] = f
	}
}

// adapt adjusts the window by half of a write's size, so a full window of writes grows or shrinks it by 50%.
func (s *Scheduler[K, T]) adapt(size int, took time.Duration) {
	if s.shortest == 0 || took < s.shortest {
		s.shortest = took
	}
	tolerated := minDelay
	if s.sole == soleBytes {
		tolerated = soleDelay
	}
	tolerated = max(tolerated, delayFactor*s.shortest)
	s.window = s.currentWindow()
	s.baseline.observe(size, s.window, took)
	late := took > max(tolerated, s.baseline.tolerated())
	mayBeSlower := late && s.window <= minWindow
	mayBeFaster := s.baseline.tolerated() > tolerated
	if (mayBeSlower || mayBeFaster) && s.Holding() && s.baseline.due(took) {
		s.baseline.measure(s.active, took)
	}
	switch {
	case late:
		s.window -= size / 2
	case s.Holding():
		s.window += size / 2
	}
}

// writes is a min-heap ordered by finish tag. It implements heap.Interface.
type writes[K comparable, T any] []write[K, T]

func (h writes[K, T]) Len() int           { return len(h) }
func (h writes[K, T]) Less(i, j int) bool { return h[i].tag < h[j].tag }
func (h writes[K, T]) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *writes[K, T]) Push(w any)        { *h = append(*h, w.(write[K, T])) }

func (h *writes[K, T]) Pop() any {
	last := len(*h) - 1
	w := (*h)[last]
	clear((*h)[last:])
	*h = (*h)[:last]
	return w
}
