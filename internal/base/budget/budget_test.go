package budget

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func limited(limits Limits) *Table {
	table := new(Table)
	table.SetLimits(func(string) Limits { return limits })
	return table
}

func TestMemoryPastTheLimitIsRefusedForThatAccountOnly(t *testing.T) {
	t.Parallel()
	table := limited(Limits{Memory: 100})
	if err := table.Of("A").Reserve(60); err != nil {
		t.Fatal(err)
	}
	for _, bytes := range []int64{41, math.MaxInt64} {
		var refusal *MemoryError
		if err := table.Of("A").Reserve(bytes); !errors.As(err, &refusal) || refusal.Used != 60 {
			t.Errorf("reserving %d bytes: got %v, want a refusal with 60 bytes in use", bytes, err)
		}
	}
	if err := table.Of("B").Reserve(100); err != nil {
		t.Error(err)
	}
	if got := table.Usage()["A"]; got.Memory != 60 || got.Refusals != 2 {
		t.Errorf("got %+v, want 60 bytes and 2 refusals", got)
	}
}

func TestForcedMemoryCountsUntilItIsReleased(t *testing.T) {
	t.Parallel()
	account := limited(Limits{Memory: 100}).Of("A")
	account.Force(500)
	if account.Reserve(1) == nil {
		t.Error("a reservation past forced memory succeeded")
	}
	account.Release(500)
	if err := account.Reserve(100); err != nil {
		t.Error(err)
	}
}

func TestWorkPastTheShareIsPaidForByWaiting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		account := limited(Limits{CPU: 25}).Of("A")
		time.Sleep(time.Second)
		account.Charge(time.Second)
		if got, want := account.Debt(), 3*time.Second-burst; got != want {
			t.Fatalf("the debt is %v, want %v", got, want)
		}
		time.Sleep(account.Debt())
		if got := account.Debt(); got != 0 {
			t.Errorf("the debt after waiting is %v", got)
		}
	})
}

func TestLeaseReturnsItsMemoryOnce(t *testing.T) {
	t.Parallel()
	table := limited(Limits{Memory: 100})
	lease := table.Of("A").NewLease()
	if lease.Take(70) != nil || !IsRefusal(lease.Take(70)) {
		t.Fatal("the lease does not keep to the limit")
	}
	lease.Release()
	lease.Return(70)
	committed := Payer{Account: table.Of("A"), Committed: true}.NewLease()
	if err := committed.Take(500); err != nil || table.Usage()["A"].Memory != 500 {
		t.Fatalf("committed work gets %v with %+v", err, table.Usage())
	}
	if err := committed.Confirm(); !IsRefusal(err) || table.Usage()["A"].Memory != 0 {
		t.Errorf("confirming it gives %v with %+v", err, table.Usage())
	}
}

func TestWorkersOfOneAccountShareItsCPUInTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const length, slice = time.Minute, 10 * time.Millisecond
		table := limited(Limits{CPU: 25})
		ctx, cancel := context.WithTimeout(t.Context(), length)
		defer cancel()
		turns := make([]int, 10)
		var running atomic.Int64
		var workers sync.WaitGroup
		for i := range turns {
			workers.Go(func() {
				for ctx.Err() == nil {
					turn, err := table.Of("A").AwaitTurn(ctx)
					if err != nil {
						return
					}
					others := running.Add(1) - 1
					if others > 0 {
						t.Error("two turns run at once")
					}
					time.Sleep(slice)
					turns[i]++
					running.Add(-1)
					turn.End()
				}
			})
		}
		time.Sleep(length / 2)
		if turn := table.Of("B").NewTurn(nil); !turn.Begin() {
			t.Error("another account has to wait")
		}
		workers.Wait()
		if used := table.Usage()["A"].CPUTime; used < length/4 || used > length/4+burst {
			t.Errorf("the account has used %v of %v", used, length)
		}
		if slices.Max(turns)-slices.Min(turns) > 1 {
			t.Errorf("the workers have had %v turns", turns)
		}
	})
}

func TestWorkThatCannotWaitIsRefusedInDebt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		account, work := limited(Limits{CPU: 10}).Of("A"), func() error { return nil }
		account.Charge(time.Second)
		if err := account.Run(work); !errors.As(err, new(*CPUError)) {
			t.Errorf("new work gets %v", err)
		}
		if err := (Payer{Account: account, Committed: true}).Run(work); err != nil {
			t.Errorf("committed work gets %v", err)
		}
	})
}

func TestPausedWorkPassesItsTurnOnAndResumesInTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := limited(Limits{CPU: 100})
		turn, _ := table.Of("A").AwaitTurn(t.Context())
		ctx, cancel := context.WithTimeout(With(t.Context(), turn), 5*time.Second)
		defer cancel()
		began := time.Now()
		Pause(ctx, func(context.Context) {
			if !table.Of("A").NewTurn(nil).Begin() { // and never ends
				t.Error("the turn was not passed on")
			}
			time.Sleep(time.Second)
		})
		if waited := time.Since(began); waited != 2*time.Second {
			t.Errorf("it resumes after %v", waited)
		}
		time.Sleep(time.Millisecond)
		turn.End()
		if used := table.Usage()["A"].CPUTime; used != time.Millisecond {
			t.Errorf("%v are charged", used)
		}
	})
}

func TestBuffersAreGrantedInOrderAsMemoryIsReturned(t *testing.T) {
	account := new(Table).Of("A")
	var woken []int
	var buffers []*Buffer
	for n := range 5 {
		b := account.NewBuffer(16<<20, func() { woken = append(woken, n) })
		if err := b.Acquire(); errors.Is(err, ErrBuffersFull) != (n >= 2) {
			t.Fatalf("buffer %d: %v", n, err)
		}
		buffers = append(buffers, b)
	}
	buffers[2].Release() // it gives up its place
	buffers[0].Resize(100)
	if !slices.Equal(woken, []int{3}) || buffers[3].Acquire() != nil || buffers[4].Acquire() == nil {
		t.Fatalf("woken: %v", woken)
	}
	buffers[1].Release()
	if !slices.Equal(woken, []int{3, 4}) {
		t.Fatalf("woken: %v", woken)
	}
}

func TestAFullPoolHoldsBackOnlyThoseAboveAnEqualShare(t *testing.T) {
	var s Server
	s.SetLimit(16_000)
	large, small := &Share{Pool: &s.Inboxes}, &Share{Pool: &s.Inboxes}
	large.Set(900)
	if large.Exceeds(100, 0) || !large.Exceeds(100, 200) {
		t.Error("one holder does not get exactly the whole pool")
	}
	small.Add(300)
	if !large.Exceeds(100, 0) || small.Exceeds(100, 0) || large.Exceeds(300, 0) {
		t.Errorf("wrong verdicts at %d of %d bytes", s.Inboxes.Used(), s.Inboxes.Limit())
	}
}

func TestPressureShrinksCachesAndQueuesButNoAccount(t *testing.T) {
	var s Server
	s.SetLimit(1 << 50)
	sizes := func() [3]int64 { return [3]int64{s.CacheLimit(1 << 50), s.Inboxes.Limit(), s.Accounts.Limit()} }
	before := sizes()
	SetLiveHeap(1<<50 - 1)
	defer SetLiveHeap(0)
	if got := sizes(); got != [3]int64{before[0] / 4, before[1] / 4, before[2]} || !s.UnderPressure() {
		t.Errorf("%v have become %v", before, got)
	}
}
