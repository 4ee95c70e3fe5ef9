package storagetest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// patience is how long the kit waits for what must happen but may take a while.
const patience = 3 * time.Minute

// session is an open store, and a model of what it should hold. Batches are
// numbered as they are submitted, and every done is checked for its turn.
type session struct {
	t        rapid.TB
	suite    *Suite
	driver   storage.Driver
	settings *option.Settings
	store    storage.Store
	opening  storage.Opening
	model    *Model
	last     storage.State // epoch and number of the last batch applied

	refusedAt int // which operation of the last batch refused was

	mu      sync.Mutex // held while a batch is submitted
	number  uint64     // of the last batch taken
	turns   *turns
	pending []*submission // taken, and not yet seen as done by settle
}

// submission is a batch that the store has taken.
type submission struct {
	batch *storage.Batch
	done  chan struct{} // closed when done was called
	once  sync.Once     // called again, done is out of its turn
	err   error         // of done
}

// turns watches the calls of done of one epoch.
type turns struct {
	calling sync.Mutex    // held by a call
	mu      sync.Mutex    // guards all below
	last    uint64        // number of the last batch done
	told    chan struct{} // closed when the next one is, if somebody waits for that
	faults  []string
}

// next is closed when the next batch is done.
func (w *turns) next() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.told == nil {
		w.told = make(chan struct{})
	}
	return w.told
}

// open opens a store with the settings.
func open(t rapid.TB, suite *Suite, settings *option.Settings) *session {
	t.Helper()
	store, opening, err := suite.Driver.Open(context.Background(), settings, new(conformance.Host))
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	s := &session{t: t, suite: suite, driver: suite.Driver, settings: settings, store: store, opening: opening, model: NewModel(), turns: new(turns)}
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

// submit hands a batch over, without waiting. The error is that of Submit.
func (s *session) submit(durability storage.Durability, ops ...storage.Op) (*submission, error) {
	return s.submitMade(durability, func(uint64) []storage.Op { return ops })
}

// submitMade is submit for operations that are made when the number of the batch is known,
// so that they can be in order with those of other goroutines.
func (s *session) submitMade(durability storage.Durability, ops func(number uint64) []storage.Op) (*submission, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := &storage.Batch{Epoch: s.opening.Epoch, Number: s.number + 1, Durability: durability, Ops: ops(s.number + 1)}
	return s.hand(b)
}

// hand submits a batch as it is.
func (s *session) hand(b *storage.Batch) (*submission, error) {
	sub := &submission{batch: b, done: make(chan struct{})}
	watched := s.turns
	if err := s.store.Submit(b, func(err error) { watched.take(sub, err) }); err != nil {
		return nil, err
	}
	s.number = b.Number
	s.pending = append(s.pending, sub)
	return sub, nil
}

// take notes that a batch is done.
func (w *turns) take(sub *submission, err error) {
	alone := w.calling.TryLock()
	if alone {
		defer w.calling.Unlock()
	}
	w.mu.Lock()
	number := sub.batch.Number
	if !alone {
		w.faults = append(w.faults, fmt.Sprintf("done of batch %d was called while another was running", number))
	}
	if number != w.last+1 {
		w.faults = append(w.faults, fmt.Sprintf("batch %d was done after batch %d", number, w.last))
	}
	w.last = number
	if w.told != nil {
		close(w.told)
		w.told = nil
	}
	w.mu.Unlock()
	runtime.Gosched() // room for a call that does not wait for its turn
	sub.once.Do(func() {
		sub.err = err
		close(sub.done)
	})
}

// check reports what was seen.
func (w *turns) check(t rapid.TB) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, fault := range w.faults {
		t.Errorf("%s", fault)
	}
	w.faults = nil
}

// wait returns what done was told.
func (s *session) wait(sub *submission) error {
	s.t.Helper()
	select {
	case <-sub.done:
		return sub.err
	case <-time.After(patience):
		s.t.Fatalf("batch %d is not done after %v", sub.batch.Number, patience)
		return nil
	}
}

// settle waits for everything taken, keeps the model in step, and returns the error of the
// first batch that was not applied.
func (s *session) settle() error {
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
		s.judge(sub.batch, err, wanted)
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

// judge compares the outcome of a batch with what it should be.
func (s *session) judge(b *storage.Batch, got, want error) {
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
	case refused.Number != expected.Number || refused.Op != expected.Op || refused.Kind != expected.Kind || refused.Log != expected.Log:
		s.t.Fatalf("batch %d: %v, want: %v", b.Number, got, want)
	default:
		s.refusedAt = refused.Op
		for _, reason := range []error{storage.ErrNoLog, storage.ErrLogExists, storage.ErrSequence, storage.ErrRevision, storage.ErrTooLarge, storage.ErrMalformed} {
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
	return s.settle()
}

// must submits a durable batch that is applied.
func (s *session) must(ops ...storage.Op) {
	s.t.Helper()
	if err := s.try(ops...); err != nil {
		s.t.Fatalf("%v", err)
	}
}

// refuses submits a batch that has to be refused for the reason, checks that the store has
// stopped and that reads go on, and reopens it.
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

// stopped checks that nothing is taken.
func (s *session) stopped() {
	s.t.Helper()
	if _, err := s.submit(storage.Durable, put("stopped", "", 1)); !errors.Is(err, storage.ErrStopped) {
		s.t.Fatalf("submit after a failure: %v, want: %v", err, storage.ErrStopped)
	}
}

// verify compares all that the store holds with the model, and looks for calls
// of done out of turn.
func (s *session) verify() {
	s.t.Helper()
	s.turns.check(s.t)
	if err := s.model.Compare(context.Background(), s.store); err != nil {
		s.t.Fatalf("%v", err)
	}
}

// begun checks what an opening tells, and takes it up.
func (s *session) begun(opening storage.Opening) {
	s.t.Helper()
	if opening.Epoch <= s.opening.Epoch {
		s.t.Fatalf("epoch %d after epoch %d", opening.Epoch, s.opening.Epoch)
	}
	if opening.Unwritable != nil || len(opening.Damage) > 0 {
		s.t.Fatalf("opened again: %+v", opening)
	}
	s.counted(opening.Previous)
	s.opening = opening
	s.number = 0
	s.turns = new(turns)
}

// counted checks a state against the model and the last batch.
func (s *session) counted(got storage.State) {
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

// reopen takes the store up again.
func (s *session) reopen() {
	s.t.Helper()
	opening, err := s.store.Reopen(context.Background())
	if err != nil {
		s.t.Fatalf("reopen: %v", err)
	}
	s.begun(opening)
}

// close closes the store. It is once for each open.
func (s *session) close() {
	s.t.Helper()
	state, err := s.store.Close(context.Background())
	if err != nil {
		s.t.Fatalf("close: %v", err)
	}
	s.counted(state)
	s.turns.check(s.t)
}

// restarted is what is told of the last batch after a restart.
func (s *session) restarted() storage.State {
	if s.suite.Layer {
		return storage.State{}
	}
	return s.last
}

// checkState compares log A with what a test's author says of it.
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

// restart closes the store and opens it again. One that keeps nothing is empty then.
func (s *session) restart() {
	s.t.Helper()
	s.close()
	store, opening, err := s.driver.Open(context.Background(), s.settings, new(conformance.Host))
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
	s.begun(opening)
}
