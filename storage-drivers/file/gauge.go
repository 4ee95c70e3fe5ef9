package file

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// marginFiles is for how many files of the journal, and as many segments, room is kept.
	marginFiles = 4
	// marginPart: no more is kept than this part of what the store has and could get, so that it is of use on a disk that others have filled.
	marginPart = 5
)

// gauge is what a store knows of the room on its disk.
type gauge struct {
	space     func() (capacity, free int64) // both 0 if they are not known
	allowance atomic.Int64                  // bytes that may be submitted before the disk is asked again

	mu     sync.Mutex
	logged time.Time // that it is crowded
}

// Crowded is the store's [storage.Gauge].
func (s *Store) Crowded() bool {
	g := &s.gauge
	if g.allowance.Load() > 0 {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	room := s.room()
	if room <= 0 {
		s.files.Shrink()
		room = s.room()
	}
	g.allowance.Store(min(room, s.journal))
	if room <= 0 && time.Since(g.logged) >= time.Minute {
		g.logged = time.Now()
		s.log.Error("Storage is nearly full: the remaining space is reserved for removals", "dir", s.disk.Place(""))
	}
	return room <= 0
}

// room is how many bytes the disk has beyond the margin, once all is written that is on its way.
func (s *Store) room() int64 {
	s.mu.Lock()
	waiting := int64(s.waiting)
	s.mu.Unlock()
	im := s.image.Load()
	coming := waiting + im.Unwritten()
	capacity, free := s.gauge.space()
	if capacity == 0 {
		return s.journal
	}
	margin := min(marginFiles*(s.journal+s.segment), (free+int64(im.State().Bytes))/marginPart)
	return free - coming - margin
}
