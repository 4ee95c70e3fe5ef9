package hold_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery/hold"
)

func TestHowLongALeaseLasts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		renewable bool
		renewals  int
		release   bool
		want      time.Duration
	}{
		"its requester has died":   {true, 0, false, 3 * time.Second},
		"it is renewed":            {true, 10, false, 13 * time.Second},
		"it is released":           {true, 2, true, 2 * time.Second},
		"a leaf cluster renews it": {false, 10, false, 5 * time.Second},
		"a leaf cluster releases":  {false, 2, true, 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			timers := timing.New(clock.System())
			defer timers.Close()
			lease, began := hold.NewLease(c.renewable), time.Now()
			var renewals sync.WaitGroup
			renewals.Go(func() {
				for range c.renewals {
					time.Sleep(hold.Renewal)
					lease.Renew()
				}
				if c.release {
					lease.Release()
				}
			})
			lease.AwaitEnd(t.Context(), timers)
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: %v, want %v", name, got, c.want)
			}
			renewals.Wait()
		})
	}
}

func TestLeafClusterHoldsAPublisherForAFifthOfItsTime(t *testing.T) {
	t.Parallel()
	var b hold.Budget
	began, held := time.Unix(1000, 0), 0
	for second := range 1000 {
		now := began.Add(time.Duration(second) * time.Second)
		if b.Allows(now) {
			b.Spend(now, now.Add(time.Second))
			b.Spend(now, now.Add(time.Second)) // an overlapping wait is free
			held++
		}
	}
	if held < 200 || held > 205 {
		t.Errorf("held for %d of 1000 seconds", held)
	}
}

func TestHoldCoversTheSubjectsThatAreMappedToIt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ source, destination, want string }{
		{"old.>", "new.>", "old.orders.*"},
		{"old.>", "other.>", ""},
		{"old.*.*", "new.{{wildcard(2)}}.$1", "old.*.*"},
		{"old.*", "other.$1", ""},
		{"one", "new.orders.1", "one"},
	} {
		if got := strings.Join(hold.MappedTo([]string{"new.orders.*"}, c.source, c.destination), " "); got != c.want {
			t.Errorf("%s to %s: got %q, want %q", c.source, c.destination, got, c.want)
		}
	}
}
