package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// How long the store waits before it tries again to take up the driver's store.
const (
	firstWait   = 100 * time.Millisecond
	longestWait = 15 * time.Second
)

// stopLocked notes that the driver has stopped, and wakes the recoverer.
func (s *Store) stopLocked(cause error) {
	switch s.phase {
	case online:
		s.turnLocked(recovering, cause)
	case recovering:
		// The first cause is what happened, the others follow from it; but nothing is done against
		// whoever has taken the store over.
		if s.cause == nil || errors.Is(cause, storage.ErrFenced) {
			s.cause = cause
		}
	default:
		return
	}
	s.wakeRecoverer()
}

func (s *Store) wakeRecoverer() {
	select {
	case s.recover <- struct{}{}:
	default:
	}
}

// synced tells whether a Sync that began in the epoch of the driver has done what was asked. If not, it is to be
// done again: the store has stopped meanwhile, and only the new epoch tells what became of batches.
func (s *Store) synced(epoch uint64, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != epoch {
		return false
	}
	if err != nil {
		s.stopLocked(err)
		return false
	}
	s.fruitless = false
	return s.phase == online
}

// tryLocked has the recoverer try at once, and waits until it has.
func (s *Store) tryLocked(ctx context.Context) error {
	wanted := s.attempts + 1
	if s.trying {
		wanted++ // the one that is under way may have failed already
	}
	s.wakeRecoverer()
	return s.waitLocked(ctx, func() bool { return s.attempts >= wanted && s.phase != recovering || s.phase == closed })
}

// keep takes the driver's store up again whenever it has stopped, until the store is closed.
func (s *Store) keep(ctx context.Context) {
	defer close(s.ended)
	for {
		select {
		case <-s.recover:
		case <-ctx.Done():
			return
		}
		for wait := firstWait; !s.attempt(ctx); wait = min(2*wait, longestWait) {
			again, stop := s.clock.After(wait)
			select {
			case <-again:
			case <-s.recover:
			case <-ctx.Done():
			}
			stop()
			if ctx.Err() != nil {
				return
			}
		}
	}
}

// attempt is takeUp, counted.
func (s *Store) attempt(ctx context.Context) bool {
	s.mu.Lock()
	s.trying = true
	s.mu.Unlock()
	over := s.takeUp(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trying = false
	s.attempts++
	s.changed.Broadcast()
	return over
}

// takeUp reopens the driver's store and hands it what it has not applied. It returns false
// if that is to be tried again.
func (s *Store) takeUp(ctx context.Context) bool {
	// Whoever is handing a batch over does it before the store is reopened.
	s.handing.Lock()
	s.mu.Lock()
	s.handing.Unlock()
	if s.phase == online || s.phase == closed || s.waitLocked(ctx, func() bool { return s.flying == 0 }) != nil {
		s.mu.Unlock()
		return true
	}
	cause, epoch := s.cause, s.epoch
	refused := s.refusedLocked()
	hopeless := s.phase == recovering && s.fruitless && len(refused) == 0
	s.mu.Unlock()
	s.fail(refused)
	fenced := errors.Is(cause, storage.ErrFenced)
	if fenced || hopeless {
		s.goOffline(cause)
		return fenced
	}
	opening, err := s.inner.Reopen(ctx)
	switch {
	case err != nil:
	case opening.Previous.Epoch > epoch:
		// A plugin that was restarted opens the data anew, and cannot know who had it in between. The other
		// writer's position would pass for proof that our pending batches were applied.
		err = fmt.Errorf("%w: it was written in epoch %d, after ours", storage.ErrFenced, opening.Previous.Epoch)
	default:
		err = opening.Unwritable
	}
	if err != nil {
		s.goOffline(err)
		return errors.Is(err, storage.ErrFenced) || ctx.Err() != nil
	}
	s.goOnline(ctx, opening)
	return true
}

// refusedLocked takes out the batch that was refused, and what its session has
// submitted after it.
func (s *Store) refusedLocked() []verdict {
	var out []verdict
	var stay []*flight
	for _, f := range s.flights.all() {
		var refusal *storage.RefusedError
		switch {
		case f.session.stopped != nil:
			out = append(out, verdict{f, f.session.stopped})
		case errors.As(f.failed, &refusal) && !errors.Is(f.failed, storage.ErrStopped):
			told := *refusal
			told.Number = f.number
			f.session.stopped = stoppedBy(&told)
			s.counts.Refused++
			out = append(out, verdict{f, &told})
		default:
			stay = append(stay, f)
			continue
		}
		s.bytes -= f.size
	}
	s.flights.replace(stay)
	return out
}

// goOffline fails everything that waits: nobody knows when the store is back.
func (s *Store) goOffline(cause error) {
	s.mu.Lock()
	if s.phase != offline || s.cause.Error() != cause.Error() {
		s.log.Error("Storage cannot be written", "store", s.name, "error", cause)
		s.turnLocked(offline, cause)
	}
	for session := range s.sessions {
		if session.stopped == nil {
			session.stopped = stoppedBy(cause)
		}
	}
	var out []verdict
	for _, f := range s.flights.all() {
		if f.at != (position{}) {
			f.session.unknown = append(f.session.unknown, f.outcome())
		}
		if f.session.stopped == nil { // it was closed, and did not wait
			f.session.stopped = stoppedBy(cause)
		}
		s.bytes -= f.size
		out = append(out, verdict{f, f.session.stopped})
	}
	s.flights.replace(nil)
	s.mu.Unlock()
	s.fail(out)
}

// goOnline goes on in a new epoch: what the driver has applied is done, the rest is
// handed over again in its old order.
func (s *Store) goOnline(ctx context.Context, opening storage.Opening) {
	s.handing.Lock()
	defer s.handing.Unlock()
	s.mu.Lock()
	wasOffline := s.phase == offline
	s.turnLocked(recovering, nil)
	applied, lost := s.beginLocked(opening)
	s.mu.Unlock()
	for _, f := range applied {
		f.done(nil)
		s.leave(f)
	}
	s.fail(lost)
	s.report(opening)
	s.handRest(ctx, recovering)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cause != nil || ctx.Err() != nil {
		s.wakeRecoverer()
		return
	}
	s.turnLocked(online, nil)
	s.releaseLocked()
	if wasOffline {
		s.log.Info("Storage is writable again", "store", s.name)
	}
}

// beginLocked begins an epoch of the driver. It returns the batches that are there after all, and those of sessions
// that have lost deferred batches before them; the others wait to be handed over again.
func (s *Store) beginLocked(opening storage.Opening) (applied []*flight, lost []verdict) {
	s.counts.Reopened++
	s.checkRollbackLocked(opening.Previous)
	opening.Gauge = s.opening.Gauge
	opening.BatchBytes = s.opening.BatchBytes
	s.opening = opening
	s.epoch = opening.Epoch
	s.number = 0
	var rest, stay []*flight
	for _, f := range s.flights.all() {
		if f.at != (position{}) && f.at.within(opening.Previous) {
			s.doneLocked(f)
			applied = append(applied, f)
		} else {
			f.at = position{}
			f.failed = nil
			f.batch.Lend = nil // the submitter has long returned, and would never run the commit
			rest = append(rest, f)
		}
	}
	for session := range s.sessions {
		session.learnLocked(opening.Previous)
	}
	for _, f := range rest {
		if err := f.session.stopped; err != nil {
			s.bytes -= f.size
			lost = append(lost, verdict{f, err})
		} else {
			stay = append(stay, f)
		}
	}
	s.flights.replace(stay)
	s.fruitless = true
	return applied, lost
}

// checkRollbackLocked notices that the store holds less than before, as a database does after a failover to a standby
// that was behind. If even older writes are gone than those of the sessions, none of them can trust what it has read.
func (s *Store) checkRollbackLocked(held storage.State) {
	if !s.durable.within(held) && s.description.Capabilities&storage.Persistent != 0 {
		s.log.Error("Storage has lost acknowledged writes", "store", s.name)
		if s.catalogue != nil { // the loss is reported, and must not also stop the next start
			s.setState(s.catalogue.In(s.name), logPlaced, logCreating, logConfirmed)
		}
	}
	s.durable = positionOf(held)
	if positionOf(s.opening.Previous).within(held) {
		return
	}
	for session := range s.sessions {
		if session.stopped == nil {
			session.stopped = stoppedBy(errRolledBack)
		}
	}
}

// handRest hands over what waits, as long as the store is in a phase. It ends early if the driver stops, or before a batch that
// a snapshot holds back. The caller holds handing, which is free while the driver is busy.
func (s *Store) handRest(ctx context.Context, during phase) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for f := s.flights.next(); f != nil && s.phase == during && !s.heldLocked(f); f = s.flights.next() {
		s.launchLocked(f)
		s.mu.Unlock()
		err := s.fly(f)
		s.mu.Lock()
		switch before := s.flying; {
		case err == nil:
		case err != storage.ErrBusy:
			return
		case before == 0:
			s.stopLocked(err) // nothing is on its way that could make it less busy
			return
		default:
			s.mu.Unlock()
			s.handing.Unlock()
			s.mu.Lock()
			err = s.waitLocked(ctx, func() bool { return s.flying < before })
			s.mu.Unlock()
			s.handing.Lock()
			s.mu.Lock()
			if err != nil {
				return
			}
		}
	}
}
