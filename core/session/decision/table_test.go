package decision

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

func key(i int) Key { return Key{Action: auth.Subscribe, Subject: fmt.Sprint("room.", i)} }

func TestAnEvictionKeepsPinnedPermitsAndThoseOfSubscriptions(t *testing.T) {
	t.Parallel()
	const limit = 32
	var table Table
	table.Allow(key(0), new(Answer), 0).Pinned.Store(true)
	for i := 1; i < 100*limit; i++ {
		table.Evict(limit, func() map[Key]bool { return map[Key]bool{key(1): true} })
		table.Allow(key(i), new(Answer), 0)
		if n := len(table.Permits()); n > limit+2 {
			t.Fatalf("%d permits", n)
		}
	}
	if table.Permit(key(0)) == nil || table.Permit(key(1)) == nil {
		t.Error("a permit that is needed was evicted")
	}
}

func TestSubjectsThatAreUsedInTurnMostlyStayRemembered(t *testing.T) {
	t.Parallel()
	const subjects, rounds = 5000, 6
	var table Table
	misses := 0
	for i := range subjects * rounds {
		if k := key(i % subjects); table.Permit(k) == nil {
			misses++
			table.Evict(0, func() map[Key]bool { return nil })
			table.Allow(k, new(Answer), uint64(i))
		}
	}
	if repeated := misses - subjects; repeated > subjects*(rounds-1)/2 {
		t.Errorf("%d questions were repeated", repeated)
	}
}

func TestADenialLastsForASecond(t *testing.T) {
	t.Parallel()
	var table Table
	now := time.Now()
	table.Deny(key(0), Denied, now)
	end := now.Add(time.Second)
	if table.Denial(key(0), end.Add(-1)) != Denied || table.Denial(key(0), end) != Undecided {
		t.Error("the denial does not end after a second")
	}
}
