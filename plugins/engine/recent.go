package engine

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	streamRecent  = 4 << 20  // bytes that one stream keeps of what was asked for
	allRecent     = 32 << 20 // and all streams
	largestRecent = 16 << 10 // bytes of one such message
	recentFor     = 10 * time.Second
)

// recent is messages that were asked for lately as the last of their subject, as values of keys are: each read of the store is a system call at
// least, and a round trip with a database. It is the index that says whether a message is still there, so that nothing here gets
// stale; but all is forgotten where sequences may be given again, or no copy of a message may be left. Records are never changed.
//
// It is safe for concurrent use.
type recent struct {
	engine *Engine
	expiry clock.Timer

	mu      sync.Mutex
	records map[uint64]*storage.Record
	bytes   int
	closed  bool
}

// recentLocked is where the message that a lookup has found is kept, nil if it is not.
func (s *Stream) recentLocked(q *Lookup, found []uint64) *recent {
	if q.Select != Latest || len(found) != 1 || !s.lasting {
		return nil
	}
	if s.recent == nil {
		s.recent = &recent{engine: s.engine}
	}
	return s.recent
}

// dropRecentLocked forgets what was asked for, and what is being read for who has asked already.
func (s *Stream) dropRecentLocked() {
	if r := s.recent; r != nil {
		s.recent = nil
		r.mu.Lock()
		defer r.mu.Unlock()
		r.closed = true
		r.emptyLocked()
	}
}

// read makes a message all that a frame has, if it is kept.
func (r *recent) read(seq uint64, f *storage.Frame) bool {
	r.mu.Lock()
	record := r.records[seq]
	r.mu.Unlock()
	if record != nil {
		f.Reset()
		f.Records = append(f.Records, *record)
	}
	return record != nil
}

// keep keeps a copy of a message, if there is room.
func (r *recent) keep(record *storage.Record) {
	size := record.Size() + recordBytes
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || size > largestRecent || r.bytes+size > streamRecent || r.engine.recent.Load() > allRecent {
		return
	}
	if r.records == nil {
		r.records = make(map[uint64]*storage.Record)
		r.engine.wheel.Arm(&r.expiry, recentFor, r.expire)
	}
	kept := *record
	relocate(&kept, make([]byte, 0, kept.Size()))
	r.records[kept.Seq] = &kept
	r.bytes += size
	r.engine.recent.Add(int64(size))
}

// expire makes room for what is asked for by now.
func (r *recent) expire(time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.emptyLocked()
}

func (r *recent) emptyLocked() {
	r.engine.recent.Add(-int64(r.bytes))
	r.records, r.bytes = nil, 0
}
