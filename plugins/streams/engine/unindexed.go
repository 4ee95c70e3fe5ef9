package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// A message that is lost when the index is built cannot enter it, because its subject is unknown. It stays in the
// store, where it can be repaired, until it is deleted, or a limit or a purge passes it. Every consumer that has not
// had it counts it as missed. Once it can be read, the stream is loaded again.

// keptFrom returns the sequence below which the message log may be truncated.
func (c *contents) keptFrom() uint64 {
	if len(c.unindexed) > 0 {
		return min(c.state.First, c.unindexed[0].First)
	}
	return c.state.First
}

// removeUnindexedBefore makes the next write batch truncate the unindexed messages below end and below all others.
func (c *contents) removeUnindexedBefore(end uint64) {
	end = min(end, c.state.First)
	if c.keptFrom() < end {
		c.unindexed.Remove(storage.Range{First: 1, Last: end - 1})
		c.truncationDue = true
	}
}

// removeUnindexedLocked removes a range of sequences, none of which is in the index, from the store.
func (s *Stream) removeUnindexedLocked(wb *writeBatch, r storage.Range) {
	s.unindexed.Remove(r)
	log := s.id.Log(layout.Messages)
	wb.addOps(storage.Op{Kind: storage.Remove, Log: log, Ranges: []storage.Range{r}, Erase: wb.erase})
}

// unindexedAreLostLocked reports whether all messages that the index lacks are known to be lost.
func (s *Stream) unindexedAreLostLocked() bool {
	if len(s.unindexed) == 0 {
		return true
	}
	lost := seqset.Set(s.store.Losses.Loss().Ranges)
	return !slices.ContainsFunc(s.unindexed, func(r storage.Range) bool { return !lost.Covers(r) })
}

// lacksIndexLocked reports whether the stream has stopped because it cannot build its index. See loadStopped.
func (s *Stream) lacksIndexLocked() bool {
	return errors.Is(s.stopped, ErrStopped) && s.index.Err() != nil
}

// dropUnindexed makes the index describe the store, before another replica removes what the index lacks.
func (s *Stream) dropUnindexed(ctx context.Context) error {
	s.mu.Lock()
	unindexed := slices.Clone(s.unindexed)
	s.mu.Unlock()
	reader := copyReader{&s.store, s, s.dropLost}
	for _, r := range unindexed {
		err := storage.EachRecord(ctx, reader, s.id.Log(layout.Messages), r,
			func([]storage.Record) error { return errRepaired })
		if err != nil {
			return err
		}
	}
	return nil
}

var errUnindexed = errors.New("they could not be read when the index was built")

// endAtUnindexedLocked ends the page of a lookup of all subjects before the first unindexed message, and fails if the
// page would begin with it. Otherwise the reader would take it for removed.
func (s *Stream) endAtUnindexedLocked(q *Lookup, seqs []uint64, result *LookupResult) ([]uint64, error) {
	run, found := s.unindexed.From(q.Seq)
	if !found || len(q.Filters) > 0 && !slices.Contains(q.Filters, ">") {
		return seqs, nil
	}
	n, _ := slices.BinarySearch(seqs, run.First)
	switch {
	case n > 0:
		result.Left += uint64(len(seqs) - n)
		return seqs[:n], nil
	case s.unindexedAreLostLocked():
		return nil, &storeio.LostError{Range: run, Cause: errUnindexed}
	}
	return nil, fmt.Errorf("%w: messages %d to %d: %w", ErrUnavailable, run.First, run.Last, errUnindexed)
}
