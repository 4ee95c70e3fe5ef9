package clocktest_test

import (
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/clocktest"
)

func TestElapseRunsEachTimerAtItsOwnTime(t *testing.T) {
	t.Parallel()
	manual := clocktest.New()
	start := manual.Now()
	first, second, closed := clock.NewWheel(manual), clock.NewWheel(manual), clock.NewWheel(manual)
	defer first.Close()
	defer second.Close()
	closed.Close()
	var fired []time.Duration
	var repeat func(time.Time)
	repeat = func(now time.Time) { // each call arms a timer on the other wheel
		fired = append(fired, now.Sub(start))
		first, second = second, first
		first.Arm(new(clock.Timer), time.Hour, repeat)
	}
	first.Arm(new(clock.Timer), time.Hour, repeat)
	manual.Elapse(3*time.Hour - clock.Tick)
	if want := []time.Duration{time.Hour, 2 * time.Hour}; !slices.Equal(fired, want) {
		t.Errorf("fired at %v, want %v", fired, want)
	}
	manual.Elapse(clock.Tick)
	if len(fired) != 3 || manual.Now().Sub(start) != 3*time.Hour {
		t.Errorf("fired at %v by %v", fired, manual.Now().Sub(start))
	}
}
