package storage

import "time"

// Clients that wait for their commits fall into two groups that take turns, and so each waits for two commits. A short
// delay after a slow commit lets its clients join those that are queued already.
const (
	// slowCommit is the least duration of a commit that is worth a timer.
	slowCommit = time.Millisecond
	// maxCommitDelay limits the delay, which is otherwise half of the last commit's duration.
	maxCommitDelay = 5 * time.Millisecond
	// maxDelayedWrites is the largest group to wait for. Beyond it, a commit's duration depends mostly on its size.
	maxDelayedWrites = 256
	// maxDelayBackoff is the most commits between two delays that no client has used.
	maxDelayBackoff = 256
)

// delayBackoff makes delays rare while they are in vain, as they are with clients that do not wait.
type delayBackoff struct {
	interval int // commits to skip after the next such delay
	skip     int // commits still to skip
}

// allows reports whether to delay the next commit.
func (b *delayBackoff) allows() bool {
	allowed := b.skip == 0
	b.skip = max(b.skip-1, 0)
	return allowed
}

// record takes the number of writes that a commit has answered, and of those that arrived during the delay after it.
func (b *delayBackoff) record(answered, arrived int) {
	if 4*arrived >= 3*answered {
		b.interval /= 2
		return
	}
	b.skip = b.interval
	b.interval = min(4*b.interval+1, maxDelayBackoff)
}

// countWrites estimates how many clients wait for some batches. A batch has its messages in its first operation.
func countWrites(group []submitted) (writes int) {
	for i := range group {
		if ops := group[i].batch.Ops; len(ops) > 0 {
			writes += max(len(ops[0].Records), 1)
		}
	}
	return writes
}

// finishSlow is finish for a slow commit. It then waits briefly until its clients have written again.
func (s *Serial) finishSlow(group []submitted, result groupResult, took time.Duration) {
	answered := countWrites(group) // the callbacks may reuse the batches
	s.mu.Lock()
	queued := countWrites(s.waiting)
	s.mu.Unlock()
	s.finish(group, result)
	expected := answered + queued
	worthwhile := result.err == nil && expected > 1 && expected <= maxDelayedWrites
	if !worthwhile || !s.backoff.allows() {
		return
	}
	arrived := s.awaitWrites(expected, min(took/2, maxCommitDelay)) - queued
	s.backoff.record(answered, arrived)
}

// awaitWrites waits until so many writes are queued or the time is over, and returns their number.
func (s *Serial) awaitWrites(expected int, limit time.Duration) int {
	expired := false
	timer := time.AfterFunc(limit, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		expired = true
		s.changed.Broadcast()
	})
	defer timer.Stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	for countWrites(s.waiting) < expected && !expired && !s.closing {
		s.changed.Wait()
	}
	return countWrites(s.waiting)
}
