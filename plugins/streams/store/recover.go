package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
)

// The first and the longest delay between attempts to reopen the driver's store.
const (
	firstReopenDelay = 100 * time.Millisecond
	maxReopenDelay   = 15 * time.Second
	// maxReconnectDelay takes its place for a database server, where an attempt that fails costs only a connection.
	maxReconnectDelay = time.Second
)

// newCauseInterval is the least time between two log lines for one outage. The text of a network error may differ in
// each attempt.
const newCauseInterval = 15 * time.Second

// stopLocked records that the driver has stopped, and wakes recoveryLoop.
func (s *Store) stopLocked(cause error) {
	switch s.phase {
	case online:
		s.setPhaseLocked(recovering, cause)
	case recovering:
		// Keep the first cause, since later errors follow from it. ErrFenced overrides it, so that the store is never
		// reopened after another writer has taken it over.
		if s.cause == nil || errors.Is(cause, storage.ErrFenced) {
			s.cause = cause
		}
	default:
		return
	}
	s.wakeRecovery()
}

// backgroundWriter is a driver's store that has work of its own, which may find it stopped while no session writes.
type backgroundWriter interface {
	// OnStop makes the store call stopped, and again from time to time, while its work waits for Reopen.
	OnStop(stopped func(cause error))
}

// watchBackgroundWrites has the driver's store reopened when its own writes find it stopped.
func (s *Store) watchBackgroundWrites() {
	writer, ok := s.remote.(backgroundWriter)
	if !ok {
		writer, ok = s.inner.(backgroundWriter)
	}
	if !ok {
		return
	}
	writer.OnStop(func(cause error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stopLocked(cause)
	})
}

func (s *Store) wakeRecovery() {
	select {
	case s.recoverySignal <- struct{}{}:
	default:
	}
}

// confirmSync takes the result of a driver Sync that began in the given epoch, and reports whether it counts. If not,
// the caller must sync again: the store stopped meanwhile, and only the new epoch shows which batches survived.
func (s *Store) confirmSync(epoch uint64, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != epoch {
		return false
	}
	if err != nil {
		s.stopLocked(err)
		return false
	}
	s.noProgress = false
	return s.phase == online
}

// reopenNowLocked triggers an immediate attempt to reopen, and waits until it has ended.
func (s *Store) reopenNowLocked(ctx context.Context) error {
	wanted := s.reopenAttempts + 1
	if s.reopening {
		wanted++ // the attempt in progress may have failed already
	}
	s.wakeRecovery()
	return s.waitLocked(ctx, func() bool {
		return s.reopenAttempts >= wanted && s.phase != recovering || s.phase == closed
	})
}

// recoveryLoop reopens the driver's store whenever it stops, until the store is closed.
func (s *Store) recoveryLoop(ctx context.Context) {
	defer close(s.recoveryDone)
	for {
		select {
		case <-s.recoverySignal:
		case <-ctx.Done():
			return
		}
		backoff := wait.Backoff{First: firstReopenDelay, Limit: maxReopenDelay}
		if isContested(s.description) {
			backoff.Limit = maxReconnectDelay
		}
		for !s.tryReopen(ctx) {
			again, stop := s.clock.After(backoff.Next())
			select {
			case <-again:
			case <-s.recoverySignal:
			case <-ctx.Done():
			}
			stop()
			if ctx.Err() != nil {
				return
			}
		}
	}
}

// tryReopen reopens the store and counts the attempt.
func (s *Store) tryReopen(ctx context.Context) bool {
	s.mu.Lock()
	s.reopening = true
	s.mu.Unlock()
	finished := s.reopen(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reopening = false
	s.reopenAttempts++
	s.changed.Broadcast()
	return finished
}

// reopen reopens the driver's store and resubmits the batches that it has not applied. It returns false if the caller
// should retry.
func (s *Store) reopen(ctx context.Context) bool {
	// Wait for any submission to the driver that is in progress.
	s.submitMu.Lock()
	s.mu.Lock()
	s.submitMu.Unlock()
	if s.phase == online || s.phase == closed || s.waitLocked(ctx, func() bool { return s.inFlight == 0 }) != nil {
		s.mu.Unlock()
		return true
	}
	cause, epoch := s.cause, s.epoch
	refused := s.removeRefusedLocked()
	failedAgain := s.phase == recovering && s.noProgress && len(refused) == 0
	s.mu.Unlock()
	s.reportFailures(refused)
	fenced := errors.Is(cause, storage.ErrFenced)
	if fenced || failedAgain {
		s.goOffline(cause)
		return fenced
	}
	opening, err := s.inner.Reopen(ctx)
	s.ahead.excludeAll()
	switch {
	case err != nil:
	case opening.Previous.Epoch > epoch:
		// A restarted plugin opens the data from scratch, and cannot detect another writer in between. That
		// writer's position would be mistaken for proof that our pending batches were applied.
		err = fmt.Errorf("%w: it was written in epoch %d, after ours", storage.ErrFenced, opening.Previous.Epoch)
	default:
		err = opening.Unwritable
	}
	if err != nil {
		s.goOffline(err)
		return errors.Is(err, storage.ErrFenced) || ctx.Err() != nil
	}
	s.followPluginGauge()
	s.recordEpoch(opening)
	s.goOnline(ctx, opening)
	return true
}

// removeRefusedLocked removes from the queue the batch that the driver refused, and the later batches of its session.
func (s *Store) removeRefusedLocked() []batchFailure {
	var failures []batchFailure
	var remaining []*pendingBatch
	for _, pb := range s.queue.all() {
		var refusal *storage.RefusedError
		switch {
		case pb.session.stopped != nil:
			failures = append(failures, batchFailure{pb, pb.session.stopped})
		case errors.As(pb.err, &refusal) && !errors.Is(pb.err, storage.ErrStopped):
			sessionErr := *refusal
			sessionErr.Number = pb.number
			pb.session.stopped = stoppedBy(&sessionErr)
			s.counts.Refused++
			failures = append(failures, batchFailure{pb, &sessionErr})
		default:
			remaining = append(remaining, pb)
			continue
		}
		s.releaseLocked(pb)
	}
	s.queue.replace(remaining)
	return failures
}

// goOffline fails all pending batches and stops their sessions, because the store may be down for a long time. A
// session that writes nothing during the outage goes on afterwards, unless the store has lost its writes.
func (s *Store) goOffline(cause error) {
	s.mu.Lock()
	s.logOutageLocked(cause)
	s.noteFailedReopenLocked()
	s.setPhaseLocked(offline, cause)
	for session := range s.sessions {
		if session.stopped == nil && session.pending > 0 {
			session.stopped = stoppedBy(cause)
		}
	}
	var failures []batchFailure
	for _, pb := range s.queue.all() {
		if pb.pos != (position{}) {
			pb.session.unknown = append(pb.session.unknown, pb.ref())
		}
		if pb.session.stopped == nil { // the session was closed without waiting for its batches
			pb.session.stopped = stoppedBy(cause)
		}
		s.releaseLocked(pb)
		failures = append(failures, pb.abandoned(pb.session.stopped))
	}
	s.queue.replace(nil)
	s.mu.Unlock()
	s.reportFailures(failures)
}

// logOutageLocked logs the start of an outage, and from time to time a cause that has changed.
func (s *Store) logOutageLocked(cause error) {
	now := s.clock.Now()
	isDue := now.Sub(s.logged.at) >= newCauseInterval || errors.Is(cause, storage.ErrFenced)
	if s.phase != offline || isDue && s.logged.text != cause.Error() {
		s.log.Error("Storage cannot be written", "store", s.name, "error", cause)
		s.logged = loggedCause{cause.Error(), now}
	}
}

// loggedCause is what the log last said about an outage.
type loggedCause struct {
	text string
	at   time.Time
}

// abandoned returns the failure of a batch whose outcome the store can no longer wait for.
func (pb *pendingBatch) abandoned(cause error) batchFailure {
	submitted := pb.pos != position{}
	declined := errors.Is(pb.err, storage.ErrFull) || errors.Is(pb.err, storage.ErrFenced)
	if submitted && !declined {
		cause = fmt.Errorf("%w; %w", cause, storefault.ErrInDoubt)
	}
	return batchFailure{pb, cause}
}

// goOnline resumes in a new driver epoch. It completes the batches that the driver had applied, and resubmits the rest
// in their original order.
func (s *Store) goOnline(ctx context.Context, opening storage.Opening) {
	s.submitMu.Lock()
	defer s.submitMu.Unlock()
	s.mu.Lock()
	wasOffline := s.phase == offline
	s.setPhaseLocked(recovering, nil)
	applied, lost := s.beginEpochLocked(opening)
	s.mu.Unlock()
	for _, pb := range applied {
		pb.done(nil)
		s.finishBatch(pb)
	}
	s.reportFailures(lost)
	s.logOpening(opening)
	s.submitQueued(ctx, recovering)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cause != nil || ctx.Err() != nil {
		s.wakeRecovery()
		return
	}
	s.setPhaseLocked(online, nil)
	s.startDrainLocked()
	if wasOffline {
		s.log.Info("Storage is writable again", "store", s.name)
	}
}

// beginEpochLocked starts a new driver epoch. It returns the pending batches that turn out to be applied, and those
// that fail because their session has lost earlier deferred batches. The others stay queued for resubmission.
func (s *Store) beginEpochLocked(opening storage.Opening) (applied []*pendingBatch, lost []batchFailure) {
	s.counts.Reopened++
	s.checkRollbackLocked(opening.Previous)
	opening.Gauge = s.opening.Gauge
	opening.BatchBytes = s.opening.BatchBytes
	s.opening = opening
	s.epoch = opening.Epoch
	s.number = 0
	var rest, remaining []*pendingBatch
	for _, pb := range s.queue.all() {
		if pb.pos != (position{}) && pb.pos.within(opening.Previous) {
			s.recordAppliedLocked(pb)
			applied = append(applied, pb)
		} else {
			pb.pos = position{}
			pb.err = nil
			pb.batch.Lend = nil // the submitter has long returned, and would never run the commit
			rest = append(rest, pb)
		}
	}
	for session := range s.sessions {
		session.reconcileLocked(opening.Previous)
	}
	for _, pb := range rest {
		if err := pb.session.stopped; err != nil {
			s.releaseLocked(pb)
			lost = append(lost, batchFailure{pb, err})
		} else {
			remaining = append(remaining, pb)
		}
	}
	s.queue.replace(remaining)
	s.noProgress = true
	return applied, lost
}

// checkRollbackLocked detects that the store holds less than before, as a database does after a failover to a lagging
// standby. If writes from before the previous opening are gone too, it stops all sessions, because none can trust what
// it has read.
func (s *Store) checkRollbackLocked(state storage.State) {
	if !s.durable.within(state) && s.description.Capabilities&storage.Persistent != 0 {
		s.log.Error("Storage has lost acknowledged writes", "store", s.name)
		if s.catalogue != nil { // the loss is reported, and must not also stop the next start
			s.setState(s.catalogue.In(s.name), logPlaced, logCreating, logConfirmed)
		}
	}
	s.durable = positionOf(state)
	if positionOf(s.opening.Previous).within(state) {
		return
	}
	for session := range s.sessions {
		if session.stopped == nil {
			session.stopped = stoppedBy(errRolledBack)
		}
	}
}

// submitQueued submits waiting batches to the driver while the store is in the given phase. It returns early if the
// driver stops or a snapshot blocks the next batch. The caller holds submitMu, which is released while the driver is
// busy.
func (s *Store) submitQueued(ctx context.Context, during phase) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pb := s.queue.next(); pb != nil && s.phase == during && !s.blockedLocked(pb); pb = s.queue.next() {
		before := s.inFlight // read first, since they may complete just after the driver's refusal
		s.assignPositionLocked(pb)
		s.mu.Unlock()
		err := s.submitToDriver(pb)
		s.mu.Lock()
		switch {
		case err == nil:
		case err != storage.ErrBusy:
			return
		case before == 0:
			s.stopLocked(err) // no batch is in flight, so waiting would not help
			return
		default:
			s.mu.Unlock()
			s.submitMu.Unlock()
			s.mu.Lock()
			err = s.waitLocked(ctx, func() bool { return s.inFlight < before })
			s.mu.Unlock()
			s.submitMu.Lock()
			s.mu.Lock()
			if err != nil {
				return
			}
		}
	}
}
