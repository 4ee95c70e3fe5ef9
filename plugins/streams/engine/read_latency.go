package engine

import (
	"context"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// A local store is treated like one across a network after some slow reads in a row. One may be a busy processor's.
const (
	slowRead       = time.Millisecond
	slowReadsInRow = 2
)

// ReadsSlowly reports whether a stream's store may be on another machine, or was slow at the last lookups. Callers that
// serve several clients should then use a [GetGroup]. Internal use, like that type.
func ReadsSlowly(s *Stream) bool {
	return s.store.shared.Load() || s.reader.slowReads.Load() == slowReadsInRow
}

// readTimed is read for lookups. It takes real time, which is what their clients wait.
func (r *reader) readTimed(ctx context.Context, seqs []uint64, f *storage.Frame) error {
	began := time.Now()
	err := r.read(ctx, seqs, f)
	var inRow int32
	if time.Since(began) >= slowRead {
		inRow = min(r.slowReads.Load()+1, slowReadsInRow)
	}
	r.slowReads.Store(inRow)
	return err
}

// messageTime is the time of a message, in Unix nanoseconds.
type messageTime struct {
	seq, generation uint64
	time            int64
}

// knownFirst returns the time of the first message of a stream in a shared store, if timeOfFirst has read it.
func (r *reader) knownFirst() (first messageTime, known bool) {
	s := r.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	isCurrent := r.first.seq != 0 && r.first.seq == s.state.First && r.first.generation == r.generation
	return r.first, isCurrent && s.store.shared.Load() && !s.store.Losses.Any()
}

// timeOfFirst is timeFrom for a sequence that is usually the stream's first, which listings and expiry keep asking for.
func (r *reader) timeOfFirst(ctx context.Context, seq uint64) (unixNano int64, found bool, err error) {
	if first, known := r.knownFirst(); known && first.seq == seq {
		return first.time, true, nil
	}
	s := r.stream
	s.mu.Lock()
	generation := r.generation
	s.mu.Unlock()
	record, found, err := r.timeFrom(ctx, seq, 0, new(storage.Frame))
	s.mu.Lock()
	defer s.mu.Unlock()
	r.first = messageTime{record.Seq, generation, record.Time}
	return record.Time, found, err
}
