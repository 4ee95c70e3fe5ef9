package store

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestStallShowsAfterThirtySeconds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, h := newDisk(), new(conformance.Host)
		s := openFake(t, d, Options{Log: h.Log()})
		expect := func(after time.Duration, phase string, logged int) {
			t.Helper()
			<-time.After(after)
			got, lines := s.Status().Phase, strings.Count(h.Logged(), "Storage is stalled")
			if got != phase || lines != logged {
				t.Fatalf("the store is %s with %d lines logged, want %s with %d", got, lines, phase, logged)
			}
		}
		u := newUser(t, s, 1)
		u.must(create)
		expect(time.Hour, "online", 0) // idle
		d.hold(true)
		u.must(appends(1, "one"))
		u.must(appends(2, "two"))
		expect(20*time.Second, "online", 0)
		d.release(1) // slow, but not stalled
		expect(29*time.Second, "online", 0)
		expect(3*time.Second, "stalled", 1)
		expect(time.Hour, "stalled", 1)
		d.release(1)
		expect(2*time.Second, "online", 1)
		if !strings.Contains(h.Logged(), "no longer stalled") {
			t.Errorf("the log lacks the end of the stall: %s", h.Logged())
		}
	})
}

// A driver in a restarted plugin cannot fence itself: its Reopen is a new Open.
func TestWritesOfAnotherServerAreNotTakenForOurs(t *testing.T) {
	t.Parallel()
	d := newDisk()
	u := newUser(t, openFake(t, d, Options{}), 1)
	u.must(create)
	d.hold(true)
	u.must(appends(1, "ours"))
	d.mu.Lock()
	d.epoch++
	d.previous, d.fails = storage.State{Epoch: d.epoch, Number: 1}, errDisk
	d.mu.Unlock()
	d.release(1)
	if err := u.answered(2); !errors.Is(err, storage.ErrFenced) {
		t.Errorf("a batch that was never applied: %v, want: %v", err, storage.ErrFenced)
	}
}

// A driver that accepts the offer leaves the commit to the submitter, which has returned by the time of a retry.
func TestRetriedBatchDoesNotOfferTheSubmittersGoroutine(t *testing.T) {
	t.Parallel()
	d := newDisk()
	u := newUser(t, openFake(t, d, Options{}), 1)
	d.hold(true)
	batch := &storage.Batch{Epoch: u.epoch, Number: 1, Ops: []storage.Op{create}, Lend: func(func()) {}}
	if err := u.session.Submit(batch, func(error) {}); err != nil {
		t.Fatal(err)
	}
	d.fails = errDisk
	d.release(1)
	d.mu.Lock()
	for len(d.waiting) == 0 {
		d.changed.Wait()
	}
	offered := d.waiting[0].batch.Lend != nil
	d.mu.Unlock()
	d.release(1)
	if offered {
		t.Error("the retry offers a goroutine that will not commit")
	}
}

func TestRollbackToBeforeTheStartStopsIdleSessions(t *testing.T) {
	t.Parallel()
	d, h := newDisk(), new(conformance.Host)
	d.epoch, d.previous = 1, storage.State{Epoch: 1, Number: 9}
	s := openFake(t, d, Options{Log: h.Log()})
	idle, busy := newUser(t, s, 1), newUser(t, s, 2)
	d.fails, d.rollsBack = errDisk, true
	d.synced, d.syncedAt = storagetest.NewModel(), storage.State{Epoch: 1, Number: 5}
	busy.must(create)
	if err := busy.answered(1); !errors.Is(err, storage.ErrStopped) {
		t.Errorf("the writer: %v, want: %v", err, storage.ErrStopped)
	}
	if err := idle.submit(storage.Durable, create); !errors.Is(err, storage.ErrStopped) {
		t.Errorf("the idle session: %v, want: %v", err, storage.ErrStopped)
	}
	if !strings.Contains(h.Logged(), "Storage has lost acknowledged writes") {
		t.Errorf("the log lacks the loss: %s", h.Logged())
	}
}
