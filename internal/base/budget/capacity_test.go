package budget

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

// sharing returns the budgets of a server of 384 MiB, whose accounts share 128. The account "own" has a limit of 10.
func sharing() *Table {
	table := new(Table)
	table.Server().SetLimit(384 * mib)
	table.SetLimits(func(name string) Limits {
		if name == "own" {
			return Limits{Memory: 10 * mib}
		}
		return Limits{Shared: true}
	})
	return table
}

// fill takes memory until the lease refuses, and returns the MiB that it got.
func fill(lease *Lease) (taken int) {
	for lease.Take(mib) == nil {
		taken++
	}
	return taken
}

func holdIdle(t *testing.T, a *Account, bytes int64) {
	w := WorkingSet{Account: a}
	_ = w.Admit(bytes, true) // committed work is never refused
	idle := a.NewIdle(w.Release)
	idle.Offer()
	t.Cleanup(idle.Withdraw)
}

func TestAShortageRefusesNewWorkAndLargeAccountsFirst(t *testing.T) {
	t.Parallel()
	table := sharing()
	large, small := table.Of("large"), table.Of("small")
	table.Of("third").Force(mib)
	table.Of("fourth").Force(mib)
	got := [...]int{
		fill(Payer{Account: large}.NewLease()), fill(large.NewLease()),
		fill(Payer{Account: small}.NewLease()), fill(small.NewLease()),
		fill(table.Of("third").NewLease()), fill(table.Of("own").NewLease()),
	}
	if want := [...]int{94, 16, 8, 8, 5, 10}; got != want {
		t.Errorf("got %v MiB, want %v", got, want)
	}
	refusal, _ := errors.AsType[*MemoryError](large.Reserve(math.MaxInt64))
	if refusal == nil || !refusal.Shared {
		t.Errorf("the large account gets %v", refusal)
	}
}

//nolint:paralleltest // the heap belongs to the process
func TestAccountsAndBatchesGetTheMemoryThatIsFree(t *testing.T) {
	defer SetLiveHeap(0)
	for _, test := range []struct {
		limit, other      int64
		heapLimited       bool
		accounts, batches int64
	}{
		{384, 16, true, 272, 148}, {384, 300, true, 128, 96}, {384, 16, false, 128, 96}, {48, 40, true, 16, 32},
		{0, 16, false, 0, 256},
	} {
		var s Server
		s.SetLimit(test.limit * mib)
		s.SetHeapLimited(test.heapLimited)
		SetLiveHeap(chargedHeap.Load() + test.other*mib)
		if s.AccountsCapacity() != test.accounts*mib || s.BatchLimit() != test.batches*mib {
			t.Errorf("%+v: got %d and %d MiB", test, s.AccountsCapacity()/mib, s.BatchLimit()/mib)
		}
	}
}

//nolint:paralleltest // the heap belongs to the process
func TestMessagesInAnInboxDoNotShrinkTheirOwnBatch(t *testing.T) {
	defer SetLiveHeap(0)
	var s Server
	s.SetLimit(256 * mib)
	s.SetHeapLimited(true)
	inbox := Share{Pool: &s.Inboxes}
	for _, test := range []struct{ inbox, rest, want int64 }{{0, 24, 92}, {48, 24, 92}, {60, 24, 86}, {0, 72, 68}} {
		inbox.Set(test.inbox * mib)
		s.AddBatch(mib)
		SetLiveHeap(chargedHeap.Load() + (test.inbox+test.rest)*mib)
		if got := s.BatchLimit() / mib; got != test.want {
			t.Errorf("%+v: got %d MiB", test, got)
		}
		s.ReleaseBatch(mib)
	}
}

//nolint:paralleltest // the heap belongs to the process
func TestFreeMemoryIsLentToWorkingSetsButNotToLeases(t *testing.T) {
	defer SetLiveHeap(0)
	table := sharing()
	table.Server().SetLimit(400 * mib)
	table.Server().SetHeapLimited(true)
	SetLiveHeap(chargedHeap.Load() + mib)
	large, small := table.Of("large"), table.Of("small")
	filters := Payer{Account: large}.NewLease()
	got := [...]int{fill(filters), fill(large.NewLease()), fill(small.NewLease())}
	if want := [...]int{120, 20, 20}; got != want {
		t.Errorf("got %v MiB, want %v", got, want)
	}
	w := WorkingSet{Account: large}
	err := w.Grow(t.Context(), 100*mib)
	if err != nil || w.Overdrawn() {
		t.Errorf("a working set gets %v, overdrawn: %v", err, w.Overdrawn())
	}
	w.Release()
	stored := Payer{Account: large, Committed: true}.NewLease()
	loaded := stored.Take(mib)
	confirmed := stored.Confirm()
	if loaded != nil || !IsRefusal(confirmed) {
		t.Errorf("a stored filter gets %v, and then %v", loaded, confirmed)
	}
	filters.Return(50 * mib)
	again := fill(filters)
	if again != 10 {
		t.Errorf("50 MiB less make room for %d, want 10", again)
	}
}

func TestIdleMemoryIsReclaimedOldestFirstAndOnlyAsNeeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := sharing()
		for n := range 10 {
			holdIdle(t, table.Of(fmt.Sprint(n)), 10*mib)
		}
		expectReclaimed := func(count int) {
			t.Helper()
			for n := range 10 {
				if held := table.Usage()[fmt.Sprint(n)].Memory; (held == 0) != (n < count) {
					t.Errorf("account %d holds %d bytes, want %d accounts reclaimed", n, held, count)
				}
			}
		}
		time.Sleep(time.Minute)
		tooLarge := table.Of("busy").Reserve(120 * mib)
		if tooLarge == nil {
			t.Error("an account gets more than its watermark")
		}
		expectReclaimed(0)
		err := table.Of("busy").Reserve(30 * mib)
		if err != nil {
			t.Error(err)
		}
		expectReclaimed(2)
		if table.Of("busy").Spare() == 0 {
			t.Error("idle memory leaves nothing to spare")
		}
		expectReclaimed(4)
		table.Server().SetLimit(192 * mib)
		time.Sleep(2 * trimInterval)
		expectReclaimed(7)
	})
}

func TestAConfiguredLimitBindsAfterTheAccountsIdleInstancesAreClosed(t *testing.T) {
	t.Parallel()
	table := sharing()
	holdIdle(t, table.Of("other"), mib)
	holdIdle(t, table.Of("own"), 8*mib)
	w := WorkingSet{Account: table.Of("own")}
	atLimit := w.Grow(t.Context(), 10*mib)
	pastLimit := w.Grow(t.Context(), 1)
	if atLimit != nil || !IsRefusal(pastLimit) || table.Usage()["other"].Memory != mib {
		t.Errorf("got %v and %v with %+v", atLimit, pastLimit, table.Usage())
	}
}

// elapsed runs work for five accounts at once, and returns how long that takes.
func elapsed(t *testing.T, table *Table, work func(*Account) error) time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for n := range 5 {
		all.Go(func() {
			err := work(table.Of(fmt.Sprint(n)))
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	return time.Since(began)
}

func TestCallsOnAFullServerRunInTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := sharing()
		table.Of("stored").Force(128 * mib)
		took := elapsed(t, table, func(a *Account) error {
			w := WorkingSet{Account: a}
			defer w.Release()
			defer time.Sleep(time.Second)
			return w.Grow(t.Context(), 48*mib)
		})
		if took != 5*time.Second || table.Server().Accounts.Used() != 128*mib {
			t.Errorf("five calls take %v, and leave %+v", took, table.Usage())
		}
		first, second := WorkingSet{Account: table.Of("A")}, WorkingSet{Account: table.Of("B")}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		whole := first.Grow(ctx, 48*mib)
		tooLarge := first.Grow(ctx, 1)
		tooLate := second.Grow(ctx, 48*mib)
		if whole != nil || !IsRefusal(tooLarge) || !IsRefusal(tooLate) {
			t.Errorf("got %v, %v and %v", whole, tooLarge, tooLate)
		}
	})
}

func TestCompilationsThatDoNotFitTogetherRunInTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := sharing()
		work := func() error {
			time.Sleep(time.Second)
			return nil
		}
		took := elapsed(t, table, func(a *Account) error { return Payer{Account: a}.Compile(t.Context(), 64*mib, work) })
		if took != 3*time.Second {
			t.Errorf("five compilations, of which two fit, take %v", took)
		}
		fresh := Payer{Account: table.Of("A")}.Compile(t.Context(), 177*mib, work)
		stored := Payer{Account: table.Of("A"), Committed: true}.Compile(t.Context(), 177*mib, work)
		if !IsRefusal(fresh) || stored != nil {
			t.Errorf("past the capacity, a new version gets %v, and a stored one %v", fresh, stored)
		}
	})
}

func TestWorkAtItsShareOfTheCPUNeverWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		account := limited(Limits{CPU: 25}).Of("A")
		for range 1000 {
			time.Sleep(400 * time.Millisecond)
			account.Charge(100 * time.Millisecond)
			if debt := account.Debt(); debt > 0 {
				t.Fatalf("it has to wait for %v", debt)
			}
		}
	})
}
