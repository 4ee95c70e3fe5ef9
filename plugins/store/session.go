package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// Session is a store as one of its users has it: a storage.Store with epochs and
// numbers of its own. A batch of one session that is refused stops that session alone;
// the others do not notice.
//
// It differs from a driver's store in these ways. The sums of records and documents
// need not be filled in: Submit does it, in the batch itself. Sums are verified before anything is returned, if
// all fields are read. An outcome that became unknown is mostly
// found out behind the scenes: a session hears of a failure only if the store could not be taken up again at once.
//
// No two sessions of a store have an epoch in common, and those after a restart have higher ones. But who had which
// session is not kept: what Open tells, the first session's Opening does not. [storage.Opening.Previous] and the state that Close
// returns tell the position of this session alone, and count nothing, as others write into the store as well. What was
// applied before a restart is told by the logs and documents themselves.
type Session struct {
	store *Store

	// Guarded by store.mu.
	epoch   uint64
	number  uint64        // of the last batch taken
	pending int           // batches taken and not done
	last    storage.State // epoch and number of the last batch applied, as far as known
	at      position      // of that batch
	unknown []outcome     // of failed batches
	refused *flight       // waits for its turn to be told so; nothing is taken after it
	stopped error         // why nothing is taken
	closed  bool
}

var _ storage.Store = (*Session)(nil)

// position is a batch's place in the order of the driver.
type position struct{ epoch, number uint64 }

// positionOf is the position of the last batch that a state holds.
func positionOf(s storage.State) position { return position{s.Epoch, s.Number} }

// within tells whether the state holds what was handed over at the position.
func (p position) within(s storage.State) bool {
	return p.epoch < s.Epoch || p.epoch == s.Epoch && p.number <= s.Number
}

// outcome is a batch of a session, by both of its numbers.
type outcome struct {
	number uint64
	at     position
}

// Session begins a session. Its first batch has number 1 and the epoch of the answer.
func (s *Store) Session() (*Session, storage.Opening) {
	s.mu.Lock()
	defer s.mu.Unlock()
	session := &Session{store: s, epoch: s.nextEpochLocked(), closed: s.closing}
	s.sessions[session] = struct{}{}
	opening := storage.Opening{
		Epoch: session.epoch, Class: s.opening.Class, Damage: s.opening.Damage,
		Gauge: s.opening.Gauge, BatchBytes: s.opening.BatchBytes,
	}
	if s.phase == offline {
		opening.Unwritable = s.cause
		session.stopped = stoppedBy(s.cause)
	}
	return session, opening
}

// sessionEpochs is how many epochs the sessions may use between two openings of the store. The
// first is that of the driver times this number.
const sessionEpochs = 1 << 32

func (s *Store) nextEpochLocked() uint64 {
	s.sessionEpoch++
	return s.sessionEpoch
}

// stoppedBy is what a session that stopped answers.
func stoppedBy(cause error) error { return fmt.Errorf("%w: %w", storage.ErrStopped, cause) }

// Submit implements storage.Store.
func (e *Session) Submit(batch *storage.Batch, done func(error)) error {
	return e.store.submit(e, batch, done)
}

// admitLocked tells why a batch is not taken.
func (e *Session) admitLocked(batch *storage.Batch) error {
	switch {
	case e.closed:
		return storage.ErrClosed
	case e.stopped != nil:
		return e.stopped
	case e.refused != nil:
		return stoppedBy(e.refused.failed)
	case batch.Epoch != e.epoch:
		return fmt.Errorf("%w: batch of epoch %d, the session is at %d", storage.ErrFenced, batch.Epoch, e.epoch)
	case batch.Number != e.number+1:
		return fmt.Errorf("%w: number %d after %d", storage.ErrMalformed, batch.Number, e.number)
	}
	return nil
}

// refusalLocked is the verdict on a batch that is not handed over, if it is its turn.
func (e *Session) refusalLocked() []verdict {
	f := e.refused
	if f == nil || e.pending > 1 {
		return nil
	}
	e.refused = nil
	if e.stopped != nil {
		return []verdict{{f, e.stopped}}
	}
	e.stopped = stoppedBy(f.failed)
	e.store.counts.Refused++
	return []verdict{{f, f.failed}}
}

// appliedLocked notes that a batch of the session is in the store.
func (e *Session) appliedLocked(o outcome) {
	e.last = storage.State{Epoch: e.epoch, Number: o.number}
	e.at = o.at
}

// learnLocked settles what is not known of the session's batches, after the store was
// found to hold a state. Deferred batches may be gone although they were done.
func (e *Session) learnLocked(held storage.State) {
	for _, o := range e.unknown {
		if o.at.within(held) {
			e.appliedLocked(o)
		}
	}
	e.unknown = nil
	if e.at != (position{}) && !e.at.within(held) {
		e.last = storage.State{}
		e.at = position{}
		if e.stopped == nil {
			e.stopped = stoppedBy(errRolledBack)
		}
	}
}

// Sync implements storage.Store. Batches that were deferred and got lost because the store
// stopped make it fail.
func (e *Session) Sync(ctx context.Context) error {
	return e.sync(ctx, func() error { return e.stopped })
}

// sync syncs unless something stops it, which is asked with mu held.
func (e *Session) sync(ctx context.Context, stops func() error) error {
	for {
		epoch, err := e.serving(ctx, stops)
		if err != nil {
			return err
		}
		err = e.store.inner.Sync(ctx)
		if err != nil && ctx.Err() != nil {
			return err
		}
		if e.store.synced(epoch, err) {
			return nil
		}
	}
}

// serving waits until the driver takes batches, and returns its epoch; or it tells why the
// session cannot go on.
func (e *Session) serving(ctx context.Context, stops func() error) (uint64, error) {
	s := e.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.waitLocked(ctx, func() bool { return s.phase != recovering || e.closed || stops() != nil }); err != nil {
		return 0, err
	}
	switch {
	case e.closed || s.phase == closed:
		return 0, storage.ErrClosed
	case stops() != nil:
		return 0, stops()
	case s.phase == offline:
		return 0, stoppedBy(s.cause)
	}
	return s.epoch, nil
}

// Reopen implements storage.Store: it waits until the session's batches are done, and begins
// another epoch of it. If the store is offline, that is tried at once. The number it tells is 0 if deferred batches were
// lost: then the logs themselves say how far they go.
func (e *Session) Reopen(ctx context.Context) (storage.Opening, error) {
	s := e.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.waitLocked(ctx, func() bool { return e.pending == 0 && s.phase != recovering }); err != nil {
		return storage.Opening{}, err
	}
	if s.phase == offline {
		if err := s.tryLocked(ctx); err != nil {
			return storage.Opening{}, err
		}
	}
	switch {
	case e.closed:
		return storage.Opening{}, storage.ErrClosed
	case s.phase != online:
		return storage.Opening{}, stoppedBy(s.cause)
	}
	e.epoch = s.nextEpochLocked()
	e.number = 0
	e.stopped = nil
	return storage.Opening{Epoch: e.epoch, Previous: e.last, Class: s.opening.Class, Damage: s.opening.Damage}, nil
}

// Read implements storage.Store.
func (e *Session) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	return e.store.read(ctx, e.store.inner, q, f)
}

// Logs implements storage.Store.
func (e *Session) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	return e.store.Logs(ctx, from, n)
}

// Documents implements storage.Store.
func (e *Session) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	return e.store.documents(ctx, e.store.inner, from, to, n)
}

// Check implements storage.Store.
func (e *Session) Check(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	return e.store.Check(ctx, cursor, budget)
}

// Close implements storage.Store: it waits for the session's batches, and makes them durable. The
// store stays open; of the state only the session's position is told.
func (e *Session) Close(ctx context.Context) (storage.State, error) {
	err := e.sync(ctx, func() error {
		var refusal *storage.RefusedError
		if errors.As(e.stopped, &refusal) { // what came before it is there
			return nil
		}
		return e.stopped
	})
	s := e.store
	s.mu.Lock()
	defer s.mu.Unlock()
	waited := s.waitLocked(ctx, func() bool { return e.pending == 0 })
	e.closed = true
	delete(s.sessions, e)
	return e.last, errors.Join(err, waited)
}
