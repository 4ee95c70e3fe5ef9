package engine

import (
	"context"
	"math/bits"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// A get by time is a binary search in the store, and each step would be a read. So the first steps of all searches
// probe the same sequences, whose times are remembered, and one read of a short range replaces the last steps.

const (
	// maxTimeMarks bounds the probes that a stream remembers.
	maxTimeMarks = 4096
	// The range at the end of a search has at most so many messages, and about so many bytes.
	maxTimeRangeMessages, timeRangeBytes = 128, 16 << 10
)

var timeFrames = sync.Pool{New: func() any { return new(storage.Frame) }}

// timeMarks has the results of recent probes, by the sequence from which they read. The messages may be gone.
type timeMarks struct {
	byFrom map[uint64]messageTime // nil while nobody searches
	used   bool                   // since the last call of age
}

// age drops the marks if they were not used since the last call. It reports whether some are still kept.
func (m *timeMarks) age() bool {
	if !m.used {
		m.byFrom = nil
	}
	m.used = false
	return m.byFrom != nil
}

// firstSinceForGet is firstSince for searches that clients may repeat often.
func (r *reader) firstSinceForGet(ctx context.Context, t time.Time) (uint64, error) {
	seq, found := r.searchMarks(ctx, t)
	if found {
		return seq, nil
	}
	return r.firstSince(ctx, t)
}

// searchMarks returns the result of firstSince. It reports false if a read fails, which firstSince may be able to
// avoid, or if the last older message that it knows has been removed.
func (r *reader) searchMarks(ctx context.Context, t time.Time) (seq uint64, found bool) {
	s := r.stream
	s.mu.Lock()
	first, high := s.state.First, s.state.Last+1
	averageSize := s.state.Bytes/max(s.state.Messages, 1) + 1
	s.mu.Unlock()
	isOlder := func(unixNano int64) bool { return time.Unix(0, unixNano).Before(t) } // t may be beyond UnixNano
	f := timeFrames.Get().(*storage.Frame)
	defer timeFrames.Put(f)
	low := first
	for span := min(timeRangeBytes/averageSize+1, maxTimeRangeMessages); low+span < high; {
		middle := roundMiddle(low, high)
		mark, ok, err := r.markFrom(ctx, middle, high-1, f)
		switch {
		case err != nil:
			return 0, false
		case ok && isOlder(mark.time):
			low = mark.seq + 1
		default:
			high = middle
		}
	}
	from := first
	if low > first {
		from = low - 1 // the mark, which may be gone
	}
	if from >= high || high == 1 {
		return first, true
	}
	q := storage.Query{From: from, To: high - 1, MaxRecords: maxTimeRangeMessages + 1, TimesOnly: true}
	err := r.readRange(ctx, q, f)
	if err != nil || f.More {
		return 0, false
	}
	seq = first
	for i := 0; i < len(f.Records) && isOlder(f.Records[i].Time); i++ {
		seq = f.Records[i].Seq + 1
	}
	return seq, seq > first || low == first
}

// roundMiddle returns the sequence with the most trailing zero bits in the middle half of [low, high), which must have
// at least two. Unlike the exact middle, that stays the same while messages come and go.
func roundMiddle(low, high uint64) uint64 {
	quarter := (high - low) / 4
	from, to := low+quarter, high-1-quarter
	zeros := bits.Len64(from^to) - 1
	return to >> zeros << zeros
}

// markFrom is timeFrom, except that it may return a message that has been removed.
func (r *reader) markFrom(ctx context.Context, from, to uint64, f *storage.Frame) (messageTime, bool, error) {
	s := r.stream
	s.mu.Lock()
	mark, isKnown := r.marks.byFrom[from]
	generation := r.generation
	r.marks.used = true
	s.mu.Unlock()
	if isKnown && mark.generation == generation && mark.seq <= to {
		return mark, true, nil
	}
	record, ok, err := r.timeFrom(ctx, from, to, f)
	if !ok {
		return messageTime{}, false, err
	}
	mark = messageTime{record.Seq, generation, record.Time}
	if s.store.Losses.Any() { // a repair may bring back a message before this one
		return mark, true, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.marks.byFrom == nil || len(r.marks.byFrom) == maxTimeMarks {
		r.marks.byFrom = make(map[uint64]messageTime)
	}
	r.marks.byFrom[from] = mark
	s.writer.flushLaterLocked() // ages the marks
	return mark, true, nil
}
