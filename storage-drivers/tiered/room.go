package tiered

import (
	"context"
	"math"
	"sync/atomic"
)

// The store shares the server's max_file with other streams. Its available bytes are what those leave: the server's
// free bytes plus the local records that the store could upload. If they are few, it keeps less than keep_local.

// serverRoom is the state of that sharing. It is safe for concurrent use.
type serverRoom struct {
	read      atomic.Pointer[func() (free, limit int64)] // see WatchRoom; may be nil
	available atomic.Int64                               // as of the worker's last count
	kept      atomic.Int64                               // the most that stays local, as of that count
	wanted    atomic.Int64                               // see MakeRoom; 0 if no writer waits

	checksAsked, checksPassed atomic.Uint64 // see CheckUploads
}

// WatchRoom tells the store how to read the server's limit, which is negative if there is none, and its free bytes.
func (s *store) WatchRoom(read func() (free, limit int64)) { s.room.read.Store(&read) }

// Available returns the available bytes as of the last count. most is how many of them the store holds while its
// uploads keep up. ok is false if uploads are known to fail.
func (s *store) Available() (bytes, most int64, ok bool) {
	const rounds = 2 // one that is being uploaded, and one that is being written
	return s.room.available.Load(), s.room.kept.Load() + rounds*maxUploads*s.objectSize, !s.bucket.fails()
}

// MakeRoom has records uploaded at once, also those within keep_local, until the server has so many free bytes. It does
// not block.
func (s *store) MakeRoom(free int64) {
	if s.room.wanted.Swap(free) == 0 {
		s.wakeWorker()
	}
}

// CheckUploads has the object store tried at once. passed reports whether it has worked since this call.
func (s *store) CheckUploads() (passed func() bool) {
	check := s.room.checksAsked.Add(1)
	s.wakeWorker()
	return func() bool { return s.room.checksPassed.Load() >= check }
}

// checkUploads writes the owner object, which takes no room from any stream if it fails.
func (w *worker) checkUploads(ctx context.Context, asked uint64) error {
	if asked == w.room.checksPassed.Load() {
		return nil
	}
	if err := w.checkOwner(ctx, true); err != nil {
		return err
	}
	w.room.checksPassed.Store(asked)
	return nil
}

// readRoom returns a negative limit if the server has none, or has not told it.
func (s *store) readRoom() (free, limit int64) {
	read := s.room.read.Load()
	if read == nil {
		return 0, -1
	}
	return (*read)()
}

// roomNeedsCount reports whether a writer waits, or the server's free bytes have changed by much since the last count.
func (w *worker) roomNeedsCount() bool {
	if w.room.wanted.Load() > 0 || w.room.checksAsked.Load() > w.room.checksPassed.Load() {
		return true
	}
	free, limit := w.readRoom()
	change := max(free-w.countedFree, w.countedFree-free)
	return limit >= 0 && change > w.room.available.Load()/8
}

// sizeLimit is how much may stay local.
type sizeLimit struct {
	keep   int64
	urgent int64 // the excess from which an upload waits for no more records, because those could fill the server
}

// limitSize returns the limit for a count of local records, given the result of readRoom.
func (w *worker) limitSize(local, free, limit int64) sizeLimit {
	l := sizeLimit{keep: lowest(w.keepSize(), math.MaxInt64/2), urgent: lowest(w.maxFile()/8, math.MaxInt64)}
	if limit < 0 {
		return l
	}
	available := min(max(free+local, 0), limit)
	l.keep = min(l.keep, available-min(limit/4, available/2))
	l.urgent = min(l.urgent, available/8)
	w.countedFree = free
	w.room.available.Store(available)
	w.room.kept.Store(l.keep)

	wanted := w.room.wanted.Load()
	if wanted == 0 {
		return l
	}
	if free >= wanted || local == 0 {
		// The writer has its room, or no upload can make any. It asks again if it still waits.
		w.room.wanted.CompareAndSwap(wanted, 0)
		return l
	}
	return sizeLimit{keep: min(l.keep, max(available-wanted, 0)), urgent: 0}
}
