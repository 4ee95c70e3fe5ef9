package store

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// until waits until a condition on the store holds.
func (u *user) until(s *Store, holds func() bool) {
	u.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.waitLocked(u.Context(), holds); err != nil {
		u.Fatal(err)
	}
}

// The last of the batches that failed may do so when recoveryLoop waits for it already.
func TestRecovererHearsOfTheLastFailure(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	u := newUser(t, s, 1)
	u.must(create)
	d.hold(true)
	d.fails = errDisk
	u.must(appends(1, "one"))
	u.must(appends(2, "two"))
	d.release(1)
	for range 100 { // until recoveryLoop has nothing else to do
		for len(s.recoverySignal) > 0 {
			runtime.Gosched()
		}
		runtime.Gosched()
	}
	d.mu.Lock()
	d.held = false
	d.mu.Unlock()
	d.release(1)
	if err := u.answered(3); err != nil {
		t.Error(err)
	}
}

// A driver may say once that another has the store, and afterwards only that it has stopped.
func TestFenceIsNotForgotten(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	u := newUser(t, s, 1)
	u.must(create)
	d.hold(true)
	d.fails, d.terse = storage.ErrFenced, true
	before := d.reopened
	u.must(appends(1, "one"))
	u.must(appends(2, "two"))
	s.submitMu.Lock() // recoveryLoop comes when both have failed
	d.release(2)
	s.submitMu.Unlock()
	if err := u.answered(3); !errors.Is(err, storage.ErrFenced) {
		t.Errorf("the batch: %v", err)
	}
	if d.reopened != before {
		t.Error("it was opened again, against the other")
	}
	if _, err := u.session.Reopen(t.Context()); !errors.Is(err, storage.ErrFenced) || d.reopened != before {
		t.Errorf("the session reopens with %v, the driver was reopened %d times", err, d.reopened-before)
	}
}

// A store that can be taken up again, but fails whenever something is written, tells so instead of
// trying for ever.
func TestFruitlessRecovery(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	u := newUser(t, s, 1)
	u.must(create)
	d.mu.Lock()
	d.always = errDisk
	d.mu.Unlock()
	u.must(appends(1, "one"))
	if err := u.answered(2); !errors.Is(err, errDisk) {
		t.Errorf("the batch: %v", err)
	}
	d.mu.Lock()
	d.always = nil
	d.mu.Unlock()
	opening, err := u.session.Reopen(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	u.epoch, u.number = opening.Epoch, 0
	u.must(appends(1, "one"))
	if err := u.answered(3); err != nil {
		t.Error(err)
	}
}

// still is a clock on which nothing ever comes due.
type still struct{}

func (still) Now() time.Time                                 { return time.Unix(0, 0) }
func (still) After(time.Duration) (<-chan time.Time, func()) { return nil, func() {} }

// Who reopens a session of a store that is offline need not wait until the store tries by itself.
func TestReopenTriesAtOnce(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{Clock: still{}})
	u := newUser(t, s, 1)
	u.must(create)
	d.mu.Lock()
	d.fails, d.reopens = errDisk, errDisk
	d.mu.Unlock()
	u.must(appends(1, "one"))
	if err := u.answered(2); !errors.Is(err, errDisk) {
		t.Fatal(err)
	}
	if _, err := u.session.Reopen(t.Context()); !errors.Is(err, errDisk) {
		t.Errorf("while the disk is gone: %v", err)
	}
	d.mu.Lock()
	d.reopens = nil
	d.mu.Unlock()
	if opening, err := u.session.Reopen(t.Context()); err != nil || opening.Previous.Number != 1 {
		t.Errorf("when it is back: after %d, %v", opening.Previous.Number, err)
	}
}

// What no driver would take is refused in its turn, and the driver does not hear of it.
func TestMalformedBatchesAreRefusedAbove(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	u := newUser(t, s, 1)
	before := d.reopened
	d.hold(true)
	u.must(create)
	u.must(appends(1, "one"))
	u.must(storage.Op{Kind: storage.Append})
	if err := u.submit(storage.Durable, appends(2, "two")); !errors.Is(err, storage.ErrStopped) {
		t.Errorf("submitted after it: %v", err)
	}
	d.release(2)
	var refused *storage.RefusedError
	if err := u.answered(3); !errors.As(err, &refused) || refused.Number != 3 || !errors.Is(err, storage.ErrMalformed) {
		t.Errorf("the batch: %v", err)
	}
	if u.answered(1) != nil || u.answered(2) != nil || d.reopened != before {
		t.Errorf("answers %v, the driver was reopened %d times", u.answers, d.reopened-before)
	}
	d.hold(false)
	opening, err := u.session.Reopen(t.Context())
	if err != nil || opening.Previous != (storage.State{Epoch: u.epoch, Number: 2}) {
		t.Errorf("reopened after %+v: %v", opening.Previous, err)
	}
	if again, err := u.session.Reopen(t.Context()); err != nil || again.Previous != opening.Previous || again.Epoch <= opening.Epoch {
		t.Errorf("reopened once more: %+v, %v", again, err)
	}
	if state, err := u.session.Close(t.Context()); err != nil || state != opening.Previous {
		t.Errorf("closed at %+v: %v", state, err)
	}
}

// Epochs of sessions rise, whoever has them, also when the store is opened again.
func TestEpochsOfSessions(t *testing.T) {
	d := newDisk()
	last := uint64(0)
	for range 2 {
		s := openFake(t, d, Options{})
		for range 3 {
			session, opening := s.Session()
			if opening.Epoch <= last {
				t.Errorf("epoch %d after %d", opening.Epoch, last)
			}
			batch := &storage.Batch{Epoch: last, Number: 1, Ops: []storage.Op{create}}
			if err := session.Submit(batch, func(error) {}); !errors.Is(err, storage.ErrFenced) {
				t.Errorf("a batch of the epoch before: %v", err)
			}
			last = opening.Epoch
		}
		if _, err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// Close ends although sessions go on writing, and whoever waits is told.
func TestCloseBesideWriters(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	session, opening := s.Session()
	var taken, done atomic.Int64
	ended := make(chan error, 1)
	go func() {
		for n := uint64(1); ; n++ {
			op := storage.Op{Kind: storage.Put, Document: storage.Document{Key: []byte("k"), Revision: n}}
			err := session.Submit(&storage.Batch{Epoch: opening.Epoch, Number: n, Ops: []storage.Op{op}}, func(error) { done.Add(1) })
			if err != nil {
				ended <- err
				return
			}
			taken.Add(1)
		}
	}()
	for taken.Load() < 10 {
		runtime.Gosched()
	}
	if _, err := s.Close(t.Context()); err != nil {
		t.Error(err)
	}
	if err := <-ended; !errors.Is(err, storage.ErrClosed) {
		t.Errorf("the writer: %v", err)
	}
	if taken.Load() != done.Load() {
		t.Errorf("%d batches were taken, %d are done", taken.Load(), done.Load())
	}
	if late, _ := s.Session(); late.Submit(&storage.Batch{Epoch: late.epoch, Number: 1, Ops: []storage.Op{create}}, nil) != storage.ErrClosed {
		t.Error("a session of a closed store takes batches")
	}
}

// A store that is closed in a hurry tells everybody whose batches it leaves.
func TestCloseCutShort(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	u := newUser(t, s, 1)
	u.must(create)
	d.hold(true)
	d.mu.Lock()
	d.fails = errDisk
	d.mu.Unlock()
	u.must(appends(1, "one"))
	u.must(appends(2, "two"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Close(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Close: %v", err)
	}
	for n := 2; n <= 3; n++ {
		if err := u.answered(n); err == nil {
			t.Errorf("batch %d is done without an error", n)
		}
	}
}

// A session whose Close was cut short is over nevertheless.
func TestSessionCloseCutShort(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	u := newUser(t, s, 1)
	u.must(create)
	d.hold(true)
	u.must(appends(1, "one"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	d.deaf = true // Sync answers for the context alone
	if _, err := u.session.Close(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Close: %v", err)
	}
	d.deaf = false
	if err := u.submit(storage.Durable, appends(2, "two")); !errors.Is(err, storage.ErrClosed) {
		t.Errorf("submitted after it: %v", err)
	}
	if len(s.sessions) != 0 {
		t.Error("the store knows it still")
	}
	d.mu.Lock()
	d.fails, d.reopens = errDisk, errDisk
	d.mu.Unlock()
	d.release(1)
	if err := u.answered(2); !errors.Is(err, errDisk) {
		t.Errorf("its batch, which failed: %v", err)
	}
}

// A Sync that began before deferred batches were lost must not say that they are durable.
func TestSyncAcrossALoss(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	u, other := newUser(t, s, 1), newUser(t, s, 2)
	u.must(create)
	if err := u.session.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := u.submit(storage.Deferred, appends(1, "one")); err != nil {
		t.Fatal(err)
	}
	d.mu.Lock()
	d.syncing, d.syncs = make(chan struct{}), make(chan struct{})
	syncing := d.syncing
	d.mu.Unlock()
	told := make(chan error, 1)
	go func() { told <- u.session.Sync(t.Context()) }()
	<-syncing // it is in the driver, which takes its time
	d.mu.Lock()
	d.rollsBack, d.fails = true, errDisk
	d.mu.Unlock()
	other.must(create)
	if err := other.answered(1); err != nil {
		t.Fatal(err)
	}
	u.until(s, func() bool { return s.phase == online })
	close(d.syncs)
	if err := <-told; !errors.Is(err, errRolledBack) {
		t.Errorf("Sync: %v", err)
	}
	if got := u.texts(); len(got) != 0 {
		t.Errorf("the log has %q", got)
	}
}

// A driver that says it is busy although nothing is on its way does not hold everybody up.
func TestBusyWithoutReason(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	u := newUser(t, s, 1)
	u.must(create)
	d.hold(true)
	d.mu.Lock()
	d.fails, d.busyNext = errDisk, true
	d.mu.Unlock()
	u.must(appends(1, "one"))
	d.hold(false)
	d.release(1)
	if err := u.answered(2); !errors.Is(err, storage.ErrStopped) {
		t.Errorf("the batch: %v", err)
	}
	d.mu.Lock()
	d.busy = false
	d.mu.Unlock()
	opening, err := u.session.Reopen(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	u.epoch, u.number = opening.Epoch, 0
	u.must(appends(1, "one"))
	if err := u.answered(3); err != nil {
		t.Error(err)
	}
}

// A queue hands out what was put in, in its order, whatever is taken out meanwhile.
func TestFlights(t *testing.T) {
	var q batchQueue
	var next, first uint64
	for round := range 2000 {
		for range round % 5 {
			next++
			q.push(&pendingBatch{number: next})
		}
		for range round % 7 / 2 {
			if q.len() > 0 {
				q.popFront()
				first++
			}
		}
		for i, f := range q.all() {
			if f.number != first+uint64(i)+1 {
				t.Fatalf("round %d: number %d at %d, the first is %d", round, f.number, i, first+1)
			}
			if i < q.len()/2 {
				f.pos = position{1, f.number}
			}
		}
		if f := q.next(); q.len() > 0 && (f == nil || f.pos != position{} || !slices.Contains(q.all(), f)) {
			t.Fatalf("round %d: %s waits next", round, fmt.Sprint(f))
		}
	}
}
