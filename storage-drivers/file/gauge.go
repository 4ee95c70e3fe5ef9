package file

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// marginFiles is the number of journal files, and of segments, for which disk space is held back.
	marginFiles = 4
	// marginPart limits the margin to a fraction of the store's data plus the free space, so that the store remains
	// usable on a disk that other programs have filled.
	marginPart = 5
)

// gauge tracks the free space of a store's disk.
type gauge struct {
	space     func() (capacity, free int64) // both 0 if unknown
	allowance atomic.Int64                  // bytes that may be submitted before space is called again
	backlog   func() int64                  // see storage.Space

	mu     sync.Mutex
	logged time.Time // when the nearly full disk was last logged
}

// Crowded is the store's [storage.Gauge].
func (s *Store) Crowded() bool {
	g := &s.gauge
	if g.allowance.Load() > g.backlog() {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	headroom := s.headroom()
	if headroom <= 0 {
		s.files.Shrink()
		headroom = s.headroom()
	}
	g.allowance.Store(min(headroom, s.journal) + g.backlog())
	if headroom <= 0 && time.Since(g.logged) >= time.Minute {
		g.logged = time.Now()
		s.log.Error("Storage is nearly full: the remaining space is reserved for removals", "dir", s.disk.Place(""))
	}
	return headroom <= 0
}

// headroom returns how many bytes the disk has beyond the margin, once all pending data is written.
func (s *Store) headroom() int64 {
	s.mu.Lock()
	waiting := int64(s.waiting)
	s.mu.Unlock()
	im := s.image.Load()
	pending := waiting + s.gauge.backlog() + im.Unwritten()
	capacity, free := s.gauge.space()
	if capacity == 0 {
		return s.journal
	}
	margin := min(marginFiles*(s.journal+s.segment), (free+int64(im.State().Bytes))/marginPart)
	return free - pending - margin
}
