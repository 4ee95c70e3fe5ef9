package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// Get reads a page of messages into a frame. It fails with ErrNotFound if there is none. What it tells is durable.
func (s *Stream) Get(ctx context.Context, q *Lookup, f *storage.Frame) (Found, error) {
	q, err := s.atTimes(ctx, q)
	if err != nil {
		return Found{}, err
	}
	for {
		s.mu.Lock()
		seqs, found, err := q.find(s.index, s.state.Last)
		w, kept := s.visibleLocked(seqs), s.recentLocked(q, seqs)
		s.mu.Unlock()
		if err == nil && q.Now && w.settled != nil {
			err = ErrNotYet
		}
		if err == nil {
			err = s.await(ctx, w)
		}
		if err != nil {
			return found, err
		}
		if len(seqs) == 0 {
			return found, fmt.Errorf("%w in stream %q", ErrNotFound, s.name.Stream)
		}
		if err := s.readFound(ctx, seqs, kept, f); err != nil || len(f.Records) > 0 {
			if f.More {
				next, _ := slices.BinarySearch(seqs, f.Records[len(f.Records)-1].Seq+1)
				found.Left += uint64(len(seqs) - next)
			}
			return found, err
		}
		// All of them were removed meanwhile.
	}
}

// readFound reads what a lookup has found, which may be kept or have to be.
func (s *Stream) readFound(ctx context.Context, seqs []uint64, kept *recent, f *storage.Frame) error {
	if kept != nil && kept.read(seqs[0], f) {
		return nil
	}
	err := s.readAll(ctx, seqs, f)
	if kept != nil && err == nil && len(f.Records) == 1 {
		kept.keep(&f.Records[0])
	}
	return err
}

// atTimes puts sequences in the place of times.
func (s *Stream) atTimes(ctx context.Context, q *Lookup) (*Lookup, error) {
	if q.Since.IsZero() && q.Before.IsZero() {
		return q, nil
	}
	at := *q
	if !q.Since.IsZero() {
		seq, err := s.since(ctx, q.Since)
		if err != nil {
			return nil, err
		}
		at.Seq = seq
	}
	if !q.Before.IsZero() {
		seq, err := s.since(ctx, q.Before)
		if err != nil {
			return nil, err
		}
		if at.UpTo = seq - 1; at.UpTo < s.State().First {
			return nil, fmt.Errorf("%w in stream %q before %v", ErrNotFound, s.name.Stream, q.Before)
		}
	}
	return &at, nil
}

// visibleLocked begins to wait until everybody may know that a lookup finds these messages and no others.
func (s *Stream) visibleLocked(seqs []uint64) waiter {
	if len(seqs) > 0 && seqs[len(seqs)-1] <= s.State().Last {
		return s.awaitLocked(s.removed)
	}
	return s.awaitLocked(s.position)
}
