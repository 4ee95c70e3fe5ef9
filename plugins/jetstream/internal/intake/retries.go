package intake

import (
	"hash/maphash"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery/forward"
)

// A generation of Retries ends after this time or number of copies. The time exceeds the longest pause between two
// retries, and the number exceeds the copies that several consumers have pending.
const (
	generationTime = time.Minute
	generationSize = 1 << 17
)

var retrySeed = maphash.MakeSeed()

// Retries recognizes the retries of forwarded messages and dead letters at a stream with no_ack. A consumer repeats
// its copy until that is acknowledged, so the stream would store it again after each duplicate window. Unlike that
// window, Retries remembers a copy for as long as it keeps coming. The zero value is ready for concurrent use.
type Retries struct {
	mu                sync.Mutex
	current, previous map[uint64]struct{} // digests of message IDs
	began             int64               // when the current generation did
}

// Remember notes the ID of a stored message, if that is a copy.
func (r *Retries) Remember(id []byte, now int64) {
	if !forward.IsCopyID(id) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.age(now)
	r.current[maphash.Bytes(retrySeed, id)] = struct{}{}
}

// Renew reports whether a message ID is remembered, and if so keeps it for longer.
func (r *Retries) Renew(id []byte, now int64) (isRetry bool) {
	if !forward.IsCopyID(id) {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.age(now)
	digest := maphash.Bytes(retrySeed, id)
	_, isCurrent := r.current[digest]
	_, isPrevious := r.previous[digest]
	if isPrevious {
		r.current[digest] = struct{}{}
	}
	return isCurrent || isPrevious
}

// age begins a new generation if one is due.
func (r *Retries) age(now int64) {
	elapsed := time.Duration(now - r.began)
	switch {
	case r.current == nil, elapsed >= 2*generationTime:
		r.previous = nil
	case elapsed >= generationTime, len(r.current) >= generationSize:
		r.previous = r.current
	default:
		return
	}
	r.current = make(map[uint64]struct{})
	r.began = now
}
