package storagetest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/internal/testreport"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// waitTimeout is how long the kit waits for something that must happen eventually.
const waitTimeout = 3 * time.Minute

// session is an open store and a model of what it should hold. It numbers batches as they are submitted, and checks the
// order of their callbacks.
type session struct {
	t        rapid.TB
	suite    *Suite
	driver   storage.Driver
	settings *option.Settings
	store    storage.Store
	opening  storage.Opening
	model    *Model
	last     storage.State // epoch and number of the last batch applied

	refusedAt int // index of the refused operation in the last refused batch

	mu        sync.Mutex // held while a batch is submitted
	number    uint64     // number of the last queued batch
	callbacks *callbackOrder
	pending   []*submission // queued, and not yet processed by waitAll
}

// submission is a batch that the store has queued.
type submission struct {
	batch *storage.Batch
	done  chan struct{} // closed when the callback has run
	once  sync.Once     // tolerates a second callback, which callbackOrder reports
	err   error         // the callback's argument
}

// callbackOrder checks that the callbacks of one epoch run in order and one at a time.
type callbackOrder struct {
	calling    sync.Mutex    // held during a callback
	mu         sync.Mutex    // guards all below
	last       uint64        // number of the last batch done
	nextDone   chan struct{} // closed when the next batch is done; nil without waiters
	closed     bool          // Close has returned
	violations []string
}

// next returns a channel that is closed when the next batch is done.
func (w *callbackOrder) next() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.nextDone == nil {
		w.nextDone = make(chan struct{})
	}
	return w.nextDone
}

// newHost returns a host whose log a test shows. A random history shows none, as it is repeated while it shrinks.
func newHost(t rapid.TB) host.Host {
	if test, isTest := t.(*testing.T); isTest {
		return testreport.ShowLog(test, new(conformance.Host), testreport.OnFailureOrVerbose)
	}
	return new(conformance.Host)
}

// open opens a store with the settings.
func open(t rapid.TB, suite *Suite, settings *option.Settings) *session {
	t.Helper()
	store, opening, err := suite.Driver.Open(context.Background(), settings, newHost(t))
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	if store == nil {
		t.Fatalf("the driver's Open returned neither a Store nor an error")
	}
	s := &session{
		t: t, suite: suite, driver: suite.Driver, settings: settings, store: store, opening: opening,
		model: NewModel(), callbacks: new(callbackOrder),
	}
	if opening.Unwritable != nil {
		t.Errorf("opened, but cannot be written: %v", opening.Unwritable)
	}
	if len(opening.Damage) > 0 {
		t.Errorf("opened with damage: %v", opening.Damage)
	}
	if opening.Epoch == 0 {
		t.Errorf("epoch 0")
	}
	return s
}

// submit submits a batch without waiting, and returns the error of Submit.
func (s *session) submit(durability storage.Durability, ops ...storage.Op) (*submission, error) {
	return s.submitFunc(durability, func(uint64) []storage.Op { return ops })
}

// submitFunc is like submit, but builds the operations once the batch's number is known, so that they can be ordered
// with those of other goroutines.
func (s *session) submitFunc(durability storage.Durability, ops func(number uint64) []storage.Op) (*submission, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := &storage.Batch{Epoch: s.opening.Epoch, Number: s.number + 1, Durability: durability, Ops: ops(s.number + 1)}
	return s.submitBatch(b)
}

// submitBatch submits a batch as it is. The caller holds s.mu.
func (s *session) submitBatch(b *storage.Batch) (*submission, error) {
	sub := &submission{batch: b, done: make(chan struct{})}
	watched := s.callbacks
	if err := s.store.Submit(b, func(err error) { watched.record(sub, err) }); err != nil {
		return nil, err
	}
	s.number = b.Number
	s.pending = append(s.pending, sub)
	return sub, nil
}

// record records that a batch is done.
func (w *callbackOrder) record(sub *submission, err error) {
	alone := w.calling.TryLock()
	if alone {
		defer w.calling.Unlock()
	}
	w.mu.Lock()
	number := sub.batch.Number
	if !alone {
		w.violations = append(w.violations,
			fmt.Sprintf("done of batch %d was called while another was running", number))
	}
	if w.closed {
		w.violations = append(w.violations, fmt.Sprintf("done of batch %d was called after Close had returned", number))
	}
	if number != w.last+1 {
		w.violations = append(w.violations, fmt.Sprintf("batch %d was done after batch %d", number, w.last))
	}
	w.last = number
	if w.nextDone != nil {
		close(w.nextDone)
		w.nextDone = nil
	}
	w.mu.Unlock()
	runtime.Gosched() // give an overlapping callback a chance to run
	sub.once.Do(func() {
		sub.err = err
		close(sub.done)
	})
}

// noteClosed makes any further callback a violation.
func (w *callbackOrder) noteClosed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
}

// check reports the recorded violations.
func (w *callbackOrder) check(t rapid.TB) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, violation := range w.violations {
		t.Errorf("%s", violation)
	}
	w.violations = nil
}

// wait waits for a batch's callback and returns its error.
func (s *session) wait(sub *submission) error {
	s.t.Helper()
	select {
	case <-sub.done:
		return sub.err
	case <-time.After(waitTimeout):
		s.t.Fatalf("batch %d is not done after %v", sub.batch.Number, waitTimeout)
		return nil
	}
}

// waitAll waits for all queued batches, applies them to the model, and returns the error of the first batch that was
// not applied.
func (s *session) waitAll() error {
	s.t.Helper()
	s.mu.Lock()
	pending := s.pending
	s.pending = nil
	s.mu.Unlock()
	var first error
	for _, sub := range pending {
		err := s.wait(sub)
		wanted := error(storage.ErrStopped)
		if first == nil {
			wanted = s.apply(sub.batch)
		}
		s.checkResult(sub.batch, err, wanted)
		if err == nil {
			s.last = storage.State{Epoch: sub.batch.Epoch, Number: sub.batch.Number}
		} else if first == nil {
			first = err
		}
	}
	return first
}

// apply applies a batch to the model.
func (s *session) apply(b *storage.Batch) error {
	err := s.model.Apply(b, s.limits())
	if s.suite.Unlabelled {
		for _, log := range s.model.Logs {
			log.Label = ""
		}
	}
	return err
}

// checkResult compares a batch's error with the expected one.
func (s *session) checkResult(b *storage.Batch, got, want error) {
	s.t.Helper()
	var refused, expected *storage.RefusedError
	switch {
	case want == nil && got == nil:
	case want == nil:
		s.t.Fatalf("batch %d: %v", b.Number, got)
	case got == nil:
		s.t.Fatalf("batch %d was done, want: %v", b.Number, want)
	case errors.Is(want, storage.ErrStopped):
		if !errors.Is(got, storage.ErrStopped) {
			s.t.Fatalf("batch %d after one that failed: %v, want: %v", b.Number, got, want)
		}
	case !errors.As(got, &refused) || !errors.As(want, &expected):
		s.t.Fatalf("batch %d: %v, want a *RefusedError: %v", b.Number, got, want)
	case refused.Number != expected.Number || refused.Op != expected.Op ||
		refused.Kind != expected.Kind || refused.Log != expected.Log:
		s.t.Fatalf("batch %d: %v, want: %v", b.Number, got, want)
	default:
		s.refusedAt = refused.Op
		for _, reason := range []error{
			storage.ErrNoLog, storage.ErrLogExists, storage.ErrSequence, storage.ErrRevision,
			storage.ErrTooLarge, storage.ErrMalformed,
		} {
			if errors.Is(got, reason) != errors.Is(want, reason) {
				s.t.Fatalf("batch %d: %v, want: %v", b.Number, got, want)
			}
		}
	}
}

func (s *session) limits() storage.Limits { return s.driver.Describe().Limits }

// try submits a durable batch, waits, and returns its error.
func (s *session) try(ops ...storage.Op) error {
	s.t.Helper()
	if _, err := s.submit(storage.Durable, ops...); err != nil {
		s.t.Fatalf("submit: %v", err)
	}
	return s.waitAll()
}

// must submits a durable batch, and fails the test unless it is applied.
func (s *session) must(ops ...storage.Op) {
	s.t.Helper()
	if err := s.try(ops...); err != nil {
		s.t.Fatalf("%v", err)
	}
}

// refuses submits a batch that must be refused for the reason, checks that the store has stopped and that reads
// continue, and reopens it.
func (s *session) refuses(reason error, ops ...storage.Op) {
	s.t.Helper()
	if err := s.try(ops...); !errors.Is(err, reason) {
		s.t.Fatalf("%v, want: %v", err, reason)
	}
	s.stopped()
	s.verify()
	s.reopen()
	s.verify()
}

// stopped checks that Submit fails with ErrStopped.
func (s *session) stopped() {
	s.t.Helper()
	if _, err := s.submit(storage.Durable, put("stopped", "", 1)); !errors.Is(err, storage.ErrStopped) {
		s.t.Fatalf("submit after a failure: %v, want: %v", err, storage.ErrStopped)
	}
}

// verify compares the store's contents with the model, and reports callbacks that ran out of order.
func (s *session) verify() {
	s.t.Helper()
	s.callbacks.check(s.t)
	if err := s.model.Compare(context.Background(), s.store); err != nil {
		s.t.Fatalf("%v", err)
	}
}

// beginEpoch checks the result of Open or Reopen, and moves the session to the new epoch.
func (s *session) beginEpoch(opening storage.Opening) {
	s.t.Helper()
	if opening.Epoch <= s.opening.Epoch {
		s.t.Fatalf("epoch %d after epoch %d", opening.Epoch, s.opening.Epoch)
	}
	if opening.Unwritable != nil || len(opening.Damage) > 0 {
		s.t.Fatalf("opened again: %+v", opening)
	}
	s.checkTotals(opening.Previous)
	s.opening = opening
	s.number = 0
	s.callbacks = new(callbackOrder)
}

// checkTotals checks a State against the model and the last batch.
func (s *session) checkTotals(got storage.State) {
	s.t.Helper()
	want := s.model.State()
	if s.suite.Layer {
		want = storage.State{}
	}
	want.Epoch = s.last.Epoch
	want.Number = s.last.Number
	if got != want {
		s.t.Fatalf("state %+v, want %+v", got, want)
	}
}

// reopen calls Reopen and checks the result.
func (s *session) reopen() {
	s.t.Helper()
	opening, err := s.store.Reopen(context.Background())
	if err != nil {
		s.t.Fatalf("reopen: %v", err)
	}
	s.beginEpoch(opening)
}

// close closes the store. Call it once for each open.
func (s *session) close() {
	s.t.Helper()
	state, err := s.store.Close(context.Background())
	if err != nil {
		s.t.Fatalf("close: %v", err)
	}
	s.checkTotals(state)
	s.callbacks.check(s.t)
}

// restarted returns the last batch that the store should report after a restart.
func (s *session) restarted() storage.State {
	if s.suite.Layer {
		return storage.State{}
	}
	return s.last
}

// checkState compares log A with the state that a script expects.
func (s *session) checkState(want *state) {
	s.t.Helper()
	if want == nil {
		return
	}
	infos, err := s.store.Logs(context.Background(), logA, 1)
	if err != nil || len(infos) != 1 || infos[0].ID != logA {
		s.t.Fatalf("log A: %+v, %v", infos, err)
	}
	if got := (state{infos[0].First, infos[0].Last, infos[0].Count}); got != *want {
		s.t.Errorf("first, last and count of log A: %v, want %v", got, *want)
	}
}

// restart closes the store and opens it again. A store that is not persistent is then empty.
func (s *session) restart() {
	s.t.Helper()
	s.close()
	store, opening, err := s.driver.Open(context.Background(), s.settings, newHost(s.t))
	if err != nil {
		s.t.Fatalf("open again: %v", err)
	}
	s.store = store
	if s.driver.Describe().Capabilities&storage.Persistent == 0 {
		s.model = NewModel()
		s.last = storage.State{}
		s.opening.Epoch = 0
	}
	s.last = s.restarted()
	s.beginEpoch(opening)
}
