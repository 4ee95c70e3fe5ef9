package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// The index loads a page whenever it needs one, with the stream locked. Lookups, consumers and removals, which may need
// many, load them beforehand without the lock; see also remove_steps.go. If a load under the lock fails, the index may
// have given wrong answers: the stream then stops as after a failed write, and is loaded again.

// A query is repeated until it misses no page. Beyond these bounds it loads the rest with the stream locked.
const (
	maxProbes   = 128
	maxPreloads = 512 // pages
)

// preloadLocked runs a query that changes nothing, as often as it misses pages of the index. In between it unlocks the
// stream to read them, and adds them to pins. It reports whether the last run has missed none, and so is valid.
func (s *Stream) preloadLocked(pins *index.Pins, query func()) (valid bool, err error) {
	for probes, loads := 0, 0; s.index.Paged() > 0 && probes < maxProbes && loads < maxPreloads; probes++ {
		x := s.index
		missed := x.Probe(query)
		if len(missed) == 0 {
			return true, s.indexErrLocked()
		}
		loads += len(missed)
		s.mu.Unlock()
		err := readPages(missed, &s.store.Losses)
		s.mu.Lock()
		if err != nil {
			return false, err
		}
		for i := 0; i < len(missed) && x == s.index; i++ {
			if !x.Install(&missed[i], pins) {
				return false, nil
			}
		}
	}
	return false, nil
}

// readPages reads pages of an index. Damage is no error, since the index rebuilds such a page.
func readPages(requests []index.Request, losses *storeio.Losses) error {
	for i := range requests {
		q := &requests[i]
		if err := q.Read(); err != nil && !errors.Is(err, index.ErrDamaged) {
			cause := fmt.Errorf("loading the index: %w", err)
			return losses.Classify(storeio.Failure{Range: seqset.One(q.First()), Err: cause})
		}
	}
	return nil
}

// queryLocked is preloadLocked for a query whose result is needed. Only its last run counts.
func (s *Stream) queryLocked(pins *index.Pins, query func()) error {
	valid, err := s.preloadLocked(pins, query)
	if valid || err != nil {
		return err
	}
	query()
	return s.indexErrLocked()
}

// queryNowLocked runs a query that changes nothing, and fails with ErrNotYet if that misses a page.
func (s *Stream) queryNowLocked(query func()) error {
	if len(s.index.Probe(query)) > 0 {
		return ErrNotYet
	}
	return s.indexErrLocked()
}

// preloadFetchLocked loads the pages that the next fetch of up to limit messages needs, and updates the remaining
// count. It may unlock the stream meanwhile.
func (c *Consumer) preloadFetchLocked(pins *index.Pins, limit int) error {
	s := c.stream
	if err := c.remaining.refreshLocked(); err != nil {
		return err
	}
	from := func() uint64 { return max(c.acks.Next(), c.cursor.scanned+1) }
	if from() > s.index.PagedTo() {
		return nil
	}
	_, err := s.preloadLocked(pins, func() {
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
	})
	return err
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
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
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
func (s *Stream) takeOverPages(ctx context.Context) {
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
		s.placeCheckpoints()
	}
	s.catchUpCheckpoints(ctx)
	for next := remaining(); next != 0; {
		s.mu.Lock()
		next = s.index.PinFrom(next)
		s.mu.Unlock()
	}
}
