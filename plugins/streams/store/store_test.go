package store

import (
	"errors"
	"slices"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

var create = storage.Op{Kind: storage.Create, Label: "l"}

// What one session submits wrongly stops that session, and nobody else notices.
func TestRefusalConcernsItsSessionAlone(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	wrong, right := newUser(t, s, 1), newUser(t, s, 2)
	d.hold(true)
	wrong.must(create)
	right.must(create)
	wrong.must(appends(5, "five"))
	wrong.must(appends(4, "too low")) // refused
	right.must(appends(1, "one"))
	wrong.must(appends(6, "after it"))
	right.must(appends(2, "two"))
	d.hold(false)
	d.release(7)
	for i, err := range []error{right.answered(1), right.answered(2), right.answered(3), wrong.answered(1), wrong.answered(2)} {
		if err != nil {
			t.Errorf("batch %d of those that are right: %v", i, err)
		}
	}
	var refused *storage.RefusedError
	if err := wrong.answered(3); !errors.As(err, &refused) || refused.Number != 3 || !errors.Is(err, storage.ErrSequence) {
		t.Errorf("the wrong batch: %v", err)
	}
	if err := wrong.answered(4); !errors.Is(err, storage.ErrStopped) {
		t.Errorf("the batch after the wrong one: %v", err)
	}
	if err := wrong.submit(storage.Durable, appends(6, "six")); !errors.Is(err, storage.ErrStopped) {
		t.Errorf("submitted after it: %v", err)
	}
	opening, err := wrong.session.Reopen(t.Context())
	if err != nil || opening.Previous.Number != 2 {
		t.Fatalf("reopened after %d with %v, want after 2", opening.Previous.Number, err)
	}
	wrong.epoch, wrong.number = opening.Epoch, 0
	wrong.must(appends(6, "six"))
	if err := wrong.answered(5); err != nil {
		t.Error(err)
	}
	if got := wrong.texts(); !slices.Equal(got, []string{"five", "six"}) {
		t.Errorf("its log has %q", got)
	}
	if got := right.texts(); !slices.Equal(got, []string{"one", "two"}) {
		t.Errorf("the other's log has %q", got)
	}
}

// Whether a batch whose outcome is unknown was applied is found out, and nobody hears of it.
func TestUnknownOutcomesAreFoundOut(t *testing.T) {
	for name, applied := range map[string]bool{"applied": true, "not applied": false} {
		t.Run(name, func(t *testing.T) {
			d := newDisk()
			u := newUser(t, openFake(t, d, Options{}), 1)
			u.must(create)
			d.hold(true)
			d.fails, d.applies = errDisk, applied
			for seq, text := range []string{"one", "two", "three"} {
				u.must(appends(uint64(seq+1), text))
			}
			d.hold(false)
			d.release(3)
			for n := 1; n <= 4; n++ {
				if err := u.answered(n); err != nil {
					t.Errorf("batch %d: %v", n, err)
				}
			}
			if got := u.texts(); !slices.Equal(got, []string{"one", "two", "three"}) {
				t.Errorf("the log has %q", got)
			}
		})
	}
}

// A store that cannot be taken up again fails what waits, at once, and says when it is back
// what was applied after all.
func TestOffline(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	u := newUser(t, s, 1)
	u.must(create)
	d.hold(true)
	d.fails, d.applies, d.reopens = errDisk, true, errDisk
	u.must(appends(1, "one"))
	u.must(appends(2, "two"))
	d.release(2)
	for n := 2; n <= 3; n++ {
		if err := u.answered(n); !errors.Is(err, errDisk) {
			t.Errorf("batch %d: %v", n, err)
		}
	}
	if err := u.submit(storage.Durable, appends(3, "three")); !errors.Is(err, storage.ErrStopped) || !errors.Is(err, errDisk) {
		t.Errorf("submitted while offline: %v", err)
	}
	if _, err := u.session.Reopen(t.Context()); !errors.Is(err, errDisk) {
		t.Errorf("reopened while offline: %v", err)
	}
	if status := s.Status(); status.Phase != "offline" || !errors.Is(status.Cause, errDisk) {
		t.Errorf("status: %v, %v", status.Phase, status.Cause)
	}
	if got := u.texts(); !slices.Equal(got, []string{"one"}) {
		t.Errorf("while offline, the log has %q", got)
	}
	if _, opening := s.Session(); !errors.Is(opening.Unwritable, errDisk) {
		t.Errorf("a session that begins while offline is told %v", opening.Unwritable)
	}
	d.mu.Lock()
	d.reopens, d.held = nil, false
	d.mu.Unlock()
	s.mu.Lock()
	err := s.waitLocked(t.Context(), func() bool { return s.phase == online })
	s.mu.Unlock()
	if err != nil {
		t.Fatal(err)
	}
	opening, err := u.session.Reopen(t.Context())
	if err != nil || opening.Previous.Number != 2 {
		t.Fatalf("back after %d with %v, want after 2", opening.Previous.Number, err)
	}
	u.epoch, u.number = opening.Epoch, 0
	u.must(appends(2, "two"))
	if err := u.answered(4); err != nil {
		t.Error(err)
	}
}

// Whoever took the store over keeps it.
func TestFencedStoreStaysOffline(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	u := newUser(t, s, 1)
	u.must(create)
	d.fails = storage.ErrFenced
	before := d.reopened
	u.must(appends(1, "one"))
	if err := u.answered(2); !errors.Is(err, storage.ErrFenced) {
		t.Errorf("the batch: %v", err)
	}
	if d.reopened != before {
		t.Error("it was opened again, against the other")
	}
	if s.Status().Phase != "offline" {
		t.Error("it is not offline")
	}
}

// Deferred batches that a failing store has lost are not passed over in silence.
func TestLostDeferredBatches(t *testing.T) {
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
	if err := u.answered(2); err != nil {
		t.Fatal(err)
	}
	d.rollsBack, d.fails = true, errDisk
	other.must(create)
	if err := other.answered(1); err != nil {
		t.Errorf("the other session: %v", err)
	}
	if err := u.session.Sync(t.Context()); !errors.Is(err, storage.ErrStopped) {
		t.Errorf("Sync: %v", err)
	}
	opening, err := u.session.Reopen(t.Context())
	if err != nil || opening.Previous.Number != 0 {
		t.Fatalf("reopened after %d with %v, want after 0", opening.Previous.Number, err)
	}
	if got := u.texts(); len(got) != 0 {
		t.Errorf("the log has %q", got)
	}
}

// The budget bounds what is on its way; one batch is always taken.
func TestBudget(t *testing.T) {
	d := newDisk()
	u := newUser(t, openFake(t, d, Options{Budget: 100}), 1)
	d.hold(true)
	u.must(create)
	if err := u.submit(storage.Durable, appends(1, "one")); !errors.Is(err, storage.ErrBusy) {
		t.Errorf("above the budget: %v", err)
	}
	d.release(1)
	u.must(appends(1, "one"))
	d.release(1)
	if err := u.answered(2); err != nil {
		t.Error(err)
	}
}

// A driver that is busy makes the session busy, and nothing is lost of its order.
func TestBusyDriver(t *testing.T) {
	d := newDisk()
	u := newUser(t, openFake(t, d, Options{}), 1)
	u.must(create)
	d.busy = true
	if err := u.submit(storage.Durable, appends(1, "one")); !errors.Is(err, storage.ErrBusy) {
		t.Errorf("while the driver is busy: %v", err)
	}
	d.busy = false
	u.must(appends(1, "one"))
	if err := u.answered(2); err != nil {
		t.Error(err)
	}
}

// A store that can be read only serves readers from the start, and tells why.
func TestOpensUnwritable(t *testing.T) {
	d := newDisk()
	d.unwritable = errDisk
	s := openFake(t, d, Options{})
	session, opening := s.Session()
	if !errors.Is(opening.Unwritable, errDisk) {
		t.Errorf("opening: %v", opening.Unwritable)
	}
	if _, err := session.Logs(t.Context(), storage.LogID{}, 1); err != nil {
		t.Errorf("listing logs: %v", err)
	}
	if err := session.Sync(t.Context()); !errors.Is(err, storage.ErrStopped) {
		t.Errorf("Sync: %v", err)
	}
}

// What is not as it was written is not returned.
func TestDamageIsNotServed(t *testing.T) {
	d := newDisk()
	s := openFake(t, d, Options{})
	u := newUser(t, s, 1)
	u.must(create)
	u.must(appends(1, "one"), appends(2, "two"), appends(3, "three"))
	d.model.Logs[u.log].Records[1].Payload[0] ^= 1
	var f storage.Frame
	q := &storage.Query{Log: u.log, Fields: storage.AllFields}
	if err := u.session.Read(t.Context(), q, &f); err != nil || len(f.Records) != 1 || !f.More || f.Next != 2 {
		t.Errorf("the page before it has %d records, goes on at %d: %v", len(f.Records), f.Next, err)
	}
	q.From = 2
	var damage *storage.DamageError
	if err := u.session.Read(t.Context(), q, &f); !errors.As(err, &damage) || damage.Range != (storage.Range{First: 2, Last: 2}) {
		t.Errorf("the page that begins with it: %v", err)
	}
	q.Seqs = []uint64{3, 2}
	if err := u.session.Read(t.Context(), q, &f); err != nil || len(f.Records) != 1 || f.Next != 1 {
		t.Errorf("a list with it: %d records, goes on at %d: %v", len(f.Records), f.Next, err)
	}
	if n := s.Status().Counts.Damaged; n != 3 {
		t.Errorf("%d findings are counted, want 3", n)
	}
}
