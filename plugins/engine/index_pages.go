package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/engine/internal/index"
	"github.com/trellismq/trellis/plugins/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// The index loads a page whenever it needs one, with the stream locked. Lookups and consumers, which may need many,
// load them beforehand without the lock. If a load under the lock fails, the index may have given wrong answers: the
// stream then stops as after a failed write, and is loaded again.

// maxPreloads bounds the pages that one query loads without the lock. It is repeated after each.
const maxPreloads = 64

// queryLocked runs a query that changes nothing, as often as it misses a page of the index. Only the last run counts.
// In between it unlocks the stream to read the page, or fails with ErrNotYet unless it may wait.
func (s *Stream) queryLocked(query func(), wait bool) error {
	var loaded []uint64
	for s.index.Paged() > 0 && len(loaded) < maxPreloads {
		x := s.index
		missed := x.Probe(query)
		if missed == nil {
			return s.indexErrLocked()
		}
		if !wait {
			return ErrNotYet
		}
		if slices.Contains(loaded, missed.First()) { // the cache is too small for the query
			break
		}
		loaded = append(loaded, missed.First())
		s.mu.Unlock()
		err := missed.Read()
		s.mu.Lock()
		switch {
		case err == nil && x == s.index:
			x.Install(missed)
		case err != nil && !errors.Is(err, index.ErrDamaged):
			return fmt.Errorf("%w: loading the index from sequence %d: %w", storeio.ErrUnreadable, missed.First(), err)
		}
	}
	query()
	return s.indexErrLocked()
}

// preloadLocked loads the pages that the next fetch of up to limit messages needs. It may unlock the stream meanwhile.
func (c *Consumer) preloadLocked(limit int) error {
	s := c.stream
	from := func() uint64 { return max(c.acks.Next(), c.cursor.scanned+1) }
	if from() > s.index.PagedTo() {
		return nil
	}
	return s.queryLocked(func() {
		if c.deleted || s.stopped != nil {
			return
		}
		left := min(limit, c.windowLocked())
		if c.filter == nil && c.acks.SelectedTo() < from() {
			s.index.Next(from(), nil)
			s.index.Next(from()+uint64(min(max(left, 0), maxPageMessages)), nil)
			return
		}
		for range c.matchingLocked(from()) {
			if left <= 0 {
				return
			}
			left--
		}
	}, true)
}

// indexErrLocked returns an error if the index has failed, and then makes sure that the stream is loaded again.
func (s *Stream) indexErrLocked() error {
	err := s.index.Err()
	if err == nil {
		return nil
	}
	if !s.recovery.probing {
		s.recovery.probing = true
		s.engine.tasks.Go(s.recovery.probeIndex)
	}
	return fmt.Errorf("%w: %w", storeio.ErrUnreadable, err)
}

// failedBatchErrLocked is indexErrLocked for a write batch that is not sent. Earlier batches of the same request may
// have been.
func (s *Stream) failedBatchErrLocked() error {
	err := s.indexErrLocked()
	if s.replica != nil {
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return err
}

// probeIndex submits a write that fails, so that the stream is loaded again. A replica's owner does that only when its
// store fails, so its write names a log that never exists.
func (r *recovery) probeIndex() {
	s := r.stream
	s.mu.Lock()
	failed := s.index.Err() != nil && s.stopped != ErrClosed
	r.probing = false
	s.mu.Unlock()
	switch {
	case !failed:
	case s.replica != nil:
		s.replica.replicator.Probe(storeio.TruncateBefore(s.id.Log(0), 1))
	default:
		r.probe()
	}
}

// damagedIndex returns a mismatch if the index has failed on a page that it could not rebuild either.
func (s *Stream) damagedIndex() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.index.Err(); errors.Is(err, index.ErrDamaged) && s.checkpoints.phase == checkpointsActive {
		return fmt.Errorf("%w: %w", checkpoint.ErrMismatch, err)
	}
	return nil
}

// reportDamagedPage logs that a page is being rebuilt, and asks for a write batch, which replaces the stored one.
func (s *Stream) reportDamagedPage(messages storage.Range, cause error) {
	s.logger().Warn("An index page is unusable, reading its messages",
		"first", messages.First, "last", messages.Last, "reason", cause)
	if s.replica == nil {
		s.engine.tasks.Go(s.recovery.probe)
	}
}

// evictPages frees the cached pages of a stream that is closed.
func (s *Stream) evictPages() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index.Evict()
}

// takeOverPages makes the index of a stream that has moved independent of its former store. It copies the pages to the
// new checkpoint log, or keeps them in memory if there is none.
func takeOverPages(ctx context.Context, s *Stream) {
	k := &s.checkpoints
	remaining := func() (from uint64) { // 0: none
		s.mu.Lock()
		defer s.mu.Unlock()
		if k.log.PagedTo() < s.index.PagedTo() {
			return k.log.PagedTo() + 1
		}
		return 0
	}
	if remaining() == 0 {
		return
	}
	s.mu.Lock()
	place := s.store.persistent && (k.phase == checkpointsNone || k.phase == checkpointsPlacing)
	if place {
		k.phase = checkpointsPlacing
	}
	s.mu.Unlock()
	if place { // catchUpCheckpoints would not wait for another goroutine to do it
		placeCheckpoints(s)
	}
	catchUpCheckpoints(ctx, s)
	for next := remaining(); next != 0; {
		s.mu.Lock()
		next = s.index.PinFrom(next)
		s.mu.Unlock()
	}
}
