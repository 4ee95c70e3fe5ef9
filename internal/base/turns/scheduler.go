package turns

import (
	"container/heap"
	"time"
)

const (
	// Small is how many bytes a flow may have under way without waiting for the window.
	Small = 64 << 10
	// minWindow is the least window in bytes, unless the limit is lower.
	minWindow = 1 << 20
	// The window shrinks when a write takes longer than both minDelay and delayFactor times the shortest.
	minDelay    = 5 * time.Millisecond
	delayFactor = 4
	// soleDelay takes the place of minDelay once soleBytes have been offered while no second flow was under way.
	soleDelay = 50 * time.Millisecond
	soleBytes = 8 << 20
)

// Scheduler decides when writes, of type T, enter a resource. K identifies a flow. It is not safe for concurrent use.
type Scheduler[K comparable, T any] struct {
	// Limit is the largest window in bytes. Small flows may exceed it by a quarter.
	Limit int

	window   int
	active   int           // bytes that have entered and are not done
	shortest time.Duration // of a large write; 0 before the first
	sole     int           // bytes offered since two flows were under way, up to soleBytes
	flows    map[K]flow    // those with active or held writes
	held     writes[K, T]
	clock    uint64 // the tag of the last held write that has entered
}

type flow struct {
	active, held int    // bytes
	tag          uint64 // of its last held write
}

// write is one that is held. Writes enter in the order of their tags.
type write[K comparable, T any] struct {
	key   K
	size  int
	tag   uint64
	value T
}

// Holding reports whether some writes are held.
func (s *Scheduler[K, T]) Holding() bool { return len(s.held) > 0 }

// Holds reports whether some writes of a flow are held.
func (s *Scheduler[K, T]) Holds(key K) bool { return s.flows[key].held > 0 }

// IsSmall reports whether a flow would have little under way with one more write.
func (s *Scheduler[K, T]) IsSmall(key K, size int) bool {
	f := s.flows[key]
	return f.held == 0 && f.active+size <= min(Small, s.Limit/16)
}

func (s *Scheduler[K, T]) currentWindow() int { return min(max(s.window, minWindow), s.Limit) }

// Offer takes a write of a positive size, and reports whether it enters now. If not, Next returns it later.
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

// Next returns a held write that enters now. Call it after Done until it reports false.
func (s *Scheduler[K, T]) Next() (value T, ok bool) {
	if s.active >= s.currentWindow() {
		return value, false
	}
	return s.Force()
}

// Force is Next without regard to the window.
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

// Done ends a write that has entered. took is the time since then, or 0 if that says nothing about the resource.
func (s *Scheduler[K, T]) Done(key K, size int, took time.Duration) {
	if took > 0 {
		s.adapt(size, took)
	}
	s.active -= size
	f := s.flows[key]
	f.active -= size
	if f.active == 0 && f.held == 0 {
		delete(s.flows, key)
	} else {
		s.flows[key] = f
	}
}

// adapt grows the window by half, or halves it, in the time of one window.
func (s *Scheduler[K, T]) adapt(size int, took time.Duration) {
	if s.shortest == 0 || took < s.shortest {
		s.shortest = took
	}
	tolerated := minDelay
	if s.sole == soleBytes {
		tolerated = soleDelay
	}
	s.window = s.currentWindow()
	switch {
	case took > max(tolerated, delayFactor*s.shortest):
		s.window -= size / 2
	case s.Holding():
		s.window += size / 2
	}
}

// writes is a heap.Interface.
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
