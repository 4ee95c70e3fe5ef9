package engine

import (
	"context"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/cache"
	"github.com/trellismq/trellis/sdk/storage"
)

// A walk is a series of lookups of one message, each of which begins where the one before has ended. In a shared store,
// its next messages are read early. The store's own read-ahead cannot see a walk that has a filter or shares its reads.
const (
	walkSlots = 128
	// minWalkSteps is the length from which a series is unlikely to be chance.
	minWalkSteps = 4
	// The most that one step reads ahead.
	walkMessages = 255
	walkBytes    = 128 << 10
)

// walks holds the walks through one stream. Stream.mu guards it.
type walks struct {
	positions [walkSlots]walkPosition
	ahead     *cache.Values // a message leaves it when it is used
}

type walkPosition struct {
	next  uint64 // where the next step begins
	steps int
}

func (w *walks) slot(seq uint64) *walkPosition {
	const spread = 0x9e3779b97f4a7c15
	return &w.positions[seq*spread>>32%walkSlots]
}

// advance records a lookup that has begun at one sequence and found another. It returns the length of its walk, which
// is 1 unless an earlier lookup has ended just before begin.
func (w *walks) advance(begin, found uint64) (steps int) {
	if previous := w.slot(begin); previous.next == begin {
		steps = previous.steps
	}
	steps = min(steps+1, walkMessages)
	*w.slot(found + 1) = walkPosition{next: found + 1, steps: steps}
	return steps
}

// walkStep is what a walk adds to a lookup. The zero value adds nothing.
type walkStep struct {
	record *storage.Record // the lookup's message, if it needs no read
	next   []uint64        // to be read into ahead
	ahead  *cache.Values
}

// stepLocked records a lookup that has found seqs as a step of a walk. It hands over the lookup's message if an earlier
// step has read it, and otherwise plans to read at most limit messages ahead. values is the lookup's cache, or nil.
func (r *reader) stepLocked(q *Lookup, seqs []uint64, values *cache.Values, limit int) walkStep {
	s := r.stream
	switch {
	case !valueCache: // the fast path is switched off
		return walkStep{}
	case len(seqs) != 1: // there is nothing to read, or the lookup reads a page of its own
		return walkStep{}
	case !s.store.shared.Load(): // a read of a local store costs no round trip
		return walkStep{}
	case values != nil && values.Find(seqs[0]) != nil: // the lookup needs no read
		return walkStep{}
	}
	if r.walks == nil {
		r.walks = &walks{ahead: cache.NewValues(&s.engine.valueBudget, s.engine.wheel)}
	}
	seq := seqs[0]
	begin := seq
	var filters []string
	if q.Select == From { // it may have skipped messages that its filters do not match
		begin = q.Seq
		filters = q.Filters
	}
	steps := r.walks.advance(begin, seq)
	step := walkStep{record: r.walks.ahead.Take(seq), ahead: r.walks.ahead}
	switch {
	case step.record != nil: // the walk reads ahead again when it has used up its messages
	case steps < minWalkSteps: // the series may be chance, and its next messages unwanted
	case limit <= 0: // the other lookups of its group fill the read
	case !step.ahead.HasRoom(walkBytes): // the messages could not be kept
	default: // the longer a walk is, the more likely it is to go on
		step.next = r.followingLocked(seq, filters, min(4*steps, walkMessages, limit))
	}
	return step
}

// followingLocked returns up to limit committed messages after seq that match some filters and can be cached.
func (r *reader) followingLocked(seq uint64, filters []string, limit int) (seqs []uint64) {
	s := r.stream
	committed, bytes := s.writer.queue.Committed().Last, 0
	err := s.queryNowLocked(func() {
		filter := s.index.NewFilter(filters...)
		defer filter.Release()
		for m := range s.index.Messages(seq+1, filter) {
			bytes += m.Size.Bytes()
			isFull := len(seqs) == limit || bytes > walkBytes
			if isFull || m.Seq > committed || m.Size.Bytes() > cache.MaxValueBytes/2 {
				return
			}
			seqs = append(seqs, m.Seq)
		}
	})
	if err != nil {
		return nil
	}
	return seqs
}

// readStep reads a lookup's message together with the next ones of its walk. It returns nil if the lookup must read
// alone.
func (r *reader) readStep(ctx context.Context, seq uint64, step walkStep) *storage.Record {
	var f storage.Frame
	err := r.read(ctx, append([]uint64{seq}, step.next...), &f)
	if err != nil || len(f.Records) == 0 || f.Records[0].Seq != seq {
		return nil
	}
	for i := 1; i < len(f.Records); i++ {
		step.ahead.Add(&f.Records[i])
	}
	return &f.Records[0]
}
