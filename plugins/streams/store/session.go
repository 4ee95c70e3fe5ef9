package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// Session is one writer's handle on a [Store]. It implements storage.Store with its own epochs and batch numbers. A
// refused batch stops only its own session.
//
// It differs from a driver's store in three ways. Callers need not fill in checksums: Submit computes them, and may
// write them into the batch. Reads of all fields verify the checksums. And the Store resolves most unknown batch
// outcomes itself: a session sees a failure only if the driver's store could not be reopened at once.
//
// No two sessions of a store share an epoch, and epochs after a restart are higher. Sessions are not persistent, so
// unlike a driver's Open, a new session reports no previous state. [storage.Opening.Previous] and the state that Close
// returns hold only this session's position and no counts, because other sessions write to the store too. To learn what
// was applied before a restart, read the logs and documents.
type Session struct {
	store     *Store
	revealing bool // it sees an old copy

	// Guarded by store.mu.
	epoch   uint64
	number  uint64        // number of the last accepted batch
	pending int           // accepted batches that have not completed
	delayed uint64        // number of the last batch that was not passed to the driver at once
	last    storage.State // session epoch and number of the last batch known to be applied
	lastPos position      // driver position of that batch
	unknown []batchRef    // failed batches that the driver may have applied
	refused *pendingBatch // fails once earlier batches have completed; no batch is accepted after it
	stopped error         // if set, why no batches are accepted
	closed  bool
}

var _ storage.Store = (*Session)(nil)

// position is a batch's epoch and number at the driver.
type position struct{ epoch, number uint64 }

// positionOf returns the position of the last batch that a state includes.
func positionOf(s storage.State) position { return position{s.Epoch, s.Number} }

// within reports whether the state includes the batch at this position.
func (p position) within(s storage.State) bool {
	return p.epoch < s.Epoch || p.epoch == s.Epoch && p.number <= s.Number
}

// batchRef identifies a batch by its number in the session and its position at the driver.
type batchRef struct {
	number uint64
	pos    position
}

// Session starts a session. Its first batch must have number 1 and the epoch of the returned Opening.
func (s *Store) Session() (*Session, storage.Opening) {
	s.mu.Lock()
	defer s.mu.Unlock()
	session := &Session{store: s, epoch: s.nextEpochLocked(), closed: s.closing, revealing: s.revealed.Load()}
	s.sessions[session] = struct{}{}
	opening := storage.Opening{
		Epoch: session.epoch, Class: s.opening.Class, Damage: s.opening.Damage,
		Gauge: s.opening.Gauge, BatchBytes: s.opening.BatchBytes, Remote: s.remote,
	}
	if s.phase == offline {
		opening.Unwritable = s.cause
		session.stopped = stoppedBy(s.cause)
	}
	return session, opening
}

// sessionEpochs is the number of session epochs that are available between two calls of Open. They start at the
// driver's epoch times this number.
const sessionEpochs = 1 << 32

func (s *Store) nextEpochLocked() uint64 {
	s.sessionEpoch++
	return s.sessionEpoch
}

// stoppedBy returns the error of a session that cause has stopped.
func stoppedBy(cause error) error { return fmt.Errorf("%w: %w", storage.ErrStopped, cause) }

// Submit implements storage.Store.
func (sess *Session) Submit(batch *storage.Batch, done func(error)) error {
	if sess.hidesOldCopy() {
		if err := sess.store.deleteOldCopy(sess.store.ctx); err != nil {
			return stoppedBy(err)
		}
	}
	return sess.store.submit(sess, batch, done)
}

// admitLocked returns an error if the session cannot accept the batch.
func (sess *Session) admitLocked(batch *storage.Batch) error {
	switch {
	case sess.closed:
		return storage.ErrClosed
	case sess.stopped != nil:
		return sess.stopped
	case sess.refused != nil:
		return stoppedBy(sess.refused.err)
	case batch.Epoch != sess.epoch:
		return fmt.Errorf("%w: batch of epoch %d, the session is at %d", storage.ErrFenced, batch.Epoch, sess.epoch)
	case batch.Number != sess.number+1:
		return fmt.Errorf("%w: number %d after %d", storage.ErrMalformed, batch.Number, sess.number)
	}
	return nil
}

// takeRefusalLocked returns the failure of the session's refused batch, once all earlier batches have completed.
func (sess *Session) takeRefusalLocked() []batchFailure {
	pb := sess.refused
	if pb == nil || sess.pending > 1 {
		return nil
	}
	sess.refused = nil
	if sess.stopped != nil {
		return []batchFailure{{pb, sess.stopped}}
	}
	sess.stopped = stoppedBy(pb.err)
	sess.store.counts.Refused++
	return []batchFailure{{pb, pb.err}}
}

// appliedLocked records that a batch of the session was applied.
func (sess *Session) appliedLocked(ref batchRef) {
	sess.last = storage.State{Epoch: sess.epoch, Number: ref.number}
	sess.lastPos = ref.pos
}

// reconcileLocked resolves the session's unknown batch outcomes from the state of the reopened store. It stops the
// session if a completed batch is gone, which can happen to deferred batches.
func (sess *Session) reconcileLocked(state storage.State) {
	for _, ref := range sess.unknown {
		if ref.pos.within(state) {
			sess.appliedLocked(ref)
		}
	}
	sess.unknown = nil
	if sess.lastPos != (position{}) && !sess.lastPos.within(state) {
		sess.last = storage.State{}
		sess.lastPos = position{}
		if sess.stopped == nil {
			sess.stopped = stoppedBy(errRolledBack)
		}
	}
}

// Sync implements storage.Store. It fails if deferred batches were lost when the store stopped.
func (sess *Session) Sync(ctx context.Context) error {
	return sess.sync(ctx, func() error { return sess.stopped })
}

// sync syncs the driver's store, and retries after a recovery. It gives up when stopErr, which is called with Store.mu
// held, returns an error.
func (sess *Session) sync(ctx context.Context, stopErr func() error) error {
	for {
		epoch, err := sess.awaitOnline(ctx, stopErr)
		if err != nil {
			return err
		}
		err = sess.store.inner.Sync(ctx)
		if err != nil && ctx.Err() != nil {
			return err
		}
		if sess.store.confirmSync(epoch, err) {
			return sess.store.completeFlush(ctx)
		}
	}
}

// awaitOnline waits until the driver accepts batches and has the session's, and returns its epoch. It fails if the
// session cannot continue.
func (sess *Session) awaitOnline(ctx context.Context, stopErr func() error) (uint64, error) {
	s := sess.store
	s.mu.Lock()
	defer s.mu.Unlock()
	delayed := storage.State{Epoch: sess.epoch, Number: sess.delayed}
	ready := func() bool {
		passed := delayed.Number == 0 || sess.pending == 0 || positionOf(delayed).within(sess.last)
		return s.phase != recovering && passed || sess.closed || stopErr() != nil
	}
	if err := s.waitLocked(ctx, ready); err != nil {
		return 0, err
	}
	switch {
	case sess.closed || s.phase == closed:
		return 0, storage.ErrClosed
	case stopErr() != nil:
		return 0, stopErr()
	case s.phase == offline:
		return 0, stoppedBy(s.cause)
	}
	return s.epoch, nil
}

// Reopen implements storage.Store. It waits for the session's pending batches and starts a new session epoch. If the
// store is offline, it first tries to reopen it. Previous.Number is 0 if deferred batches were lost; the caller must
// then read the logs to find where they end.
func (sess *Session) Reopen(ctx context.Context) (storage.Opening, error) {
	s := sess.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.waitLocked(ctx, func() bool { return sess.pending == 0 && s.phase != recovering }); err != nil {
		return storage.Opening{}, err
	}
	if s.phase == offline {
		if err := s.reopenNowLocked(ctx); err != nil {
			return storage.Opening{}, err
		}
	}
	switch {
	case sess.closed:
		return storage.Opening{}, storage.ErrClosed
	case s.phase != online:
		return storage.Opening{}, stoppedBy(s.cause)
	}
	sess.epoch = s.nextEpochLocked()
	sess.number = 0
	sess.delayed = 0
	sess.stopped = nil
	return storage.Opening{
		Epoch: sess.epoch, Previous: sess.last, Class: s.opening.Class, Damage: s.opening.Damage,
	}, nil
}

// Returned returns a channel that is closed when the store is online again. It is nil while the store is online, or
// closed. Internal use: only the recovery of a stream needs it.
func (sess *Session) Returned() <-chan struct{} {
	s := sess.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.phase == online || s.phase == closed {
		return nil
	}
	if s.returned == nil {
		s.returned = make(chan struct{})
	}
	return s.returned
}

// Read implements storage.Store.
func (sess *Session) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	s := sess.store
	if s.ahead != nil {
		return s.read(ctx, s.ahead, q, f)
	}
	return s.read(ctx, s.inner, q, f)
}

// Logs implements storage.Store.
func (sess *Session) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	if sess.hidesOldCopy() {
		return nil, nil
	}
	return sess.store.Logs(ctx, from, n)
}

// Documents implements storage.Store.
func (sess *Session) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	if sess.hidesOldCopy() {
		return nil, nil
	}
	return sess.store.unmarkedDocuments(ctx, sess.store.inner, from, to, n)
}

// Check implements storage.Store.
func (sess *Session) Check(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	return sess.store.Check(ctx, cursor, budget)
}

// Close implements storage.Store. It waits for the session's batches and makes them durable. The store stays open. The
// returned state holds only the session's position.
func (sess *Session) Close(ctx context.Context) (storage.State, error) {
	err := sess.sync(ctx, func() error {
		// The batches before a refused one were applied, and need the sync.
		if _, ok := errors.AsType[*storage.RefusedError](sess.stopped); ok {
			return nil
		}
		return sess.stopped
	})
	s := sess.store
	s.mu.Lock()
	defer s.mu.Unlock()
	waitErr := s.waitLocked(ctx, func() bool { return sess.pending == 0 })
	sess.closed = true
	delete(s.sessions, sess)
	return sess.last, errors.Join(err, waitErr)
}
