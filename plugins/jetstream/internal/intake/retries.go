package intake

import (
	"hash/maphash"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/forward"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// A generation of Retries ends after this time or number of copies. The time exceeds the longest pause between two
// retries, and the number the copies that several consumers have pending.
const (
	generationTime = time.Minute
	generationSize = 1 << 17
)

var retrySeed = maphash.MakeSeed()

// Retries recognizes the retries of forwarded messages and dead letters at a stream with no_ack. A consumer repeats
// its copy until that is acknowledged, so the stream would store it again after each duplicate window. Unlike that
// window, Retries remembers a copy for as long as it keeps coming. The zero value is ready for use by one goroutine.
type Retries struct {
	current, previous map[uint64]struct{} // digests of the subject and the message ID
	began             int64               // when the current generation did
}

// Note remembers a published message that awaits a response, and reports whether it is the retry of a copy.
func (r *Retries) Note(subject, block []byte, now int64) (isRetry bool) {
	if !forward.IsCopy(block) {
		return false
	}
	r.age(now)
	id := header.Get(block, wire.HeaderMsgID)
	digest := maphash.Comparable(retrySeed, [...]uint64{maphash.Bytes(retrySeed, subject), maphash.Bytes(retrySeed, id)})
	_, isCurrent := r.current[digest]
	_, isPrevious := r.previous[digest]
	r.current[digest] = struct{}{}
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
