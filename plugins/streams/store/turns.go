package store

import (
	"time"

	"github.com/trellismq/trellis/internal/base/turns"
	"github.com/trellismq/trellis/sdk/storage"
)

// A driver completes batches in order, so the queue takes only a window of bytes, and sessions get turns for it; see
// package turns. Batches are held only while the store is online and the queue is not empty. So recovery, snapshots and
// Close need to know only the queue.

// offerLocked adds a batch to the queue and reports true, or holds it until its turn.
func (s *Store) offerLocked(pb *pendingBatch) bool {
	s.turns.Limit = s.budget
	if s.turns.Offer(pb.session, pb.size, pb) {
		s.enqueueLocked(pb)
		return true
	}
	s.heldBytes.Add(int64(pb.size))
	s.passTurnsLocked()
	return false
}

func (s *Store) enqueueLocked(pb *pendingBatch) {
	if pb.size > turns.Small && pb.batch.Durability == storage.Durable {
		pb.queuedAt = time.Now() // real time, since it measures the device
	}
	s.queue.push(pb)
}

// releaseLocked frees the budget and the turn of a batch that leaves the queue.
func (s *Store) releaseLocked(pb *pendingBatch) {
	var took time.Duration
	if pb.pos != (position{}) && s.phase == online && !pb.queuedAt.IsZero() {
		took = time.Since(pb.queuedAt)
	}
	s.pendingBytes -= pb.size
	s.turns.Done(pb.session, pb.size, took)
}

// passTurnsLocked queues the held batches that fit the window, or all if the store is not online.
func (s *Store) passTurnsLocked() {
	if !s.turns.Holding() {
		return
	}
	next := s.turns.Next
	if s.phase != online {
		next = s.turns.Force
	}
	for pb, ok := next(); ok; pb, ok = next() {
		s.heldBytes.Add(-int64(pb.size))
		s.enqueueLocked(pb)
	}
	s.startDrainLocked()
}

// budgetForLocked returns the limit on pending bytes that applies to a batch. The backlog of others leaves room for a
// small one.
func (s *Store) budgetForLocked(pb *pendingBatch) int {
	if s.turns.Holding() && s.turns.IsSmall(pb.session, pb.size) {
		return s.budget + s.budget/4
	}
	return s.budget
}
