package budget

import (
	"errors"
	"math"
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
