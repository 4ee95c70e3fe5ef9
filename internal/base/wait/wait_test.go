package wait_test

import (
	"context"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/wait"
)

func TestSleepEndsWithItsTimeOrItsContext(t *testing.T) {
	t.Parallel()
	onClock := func(ctx context.Context, d time.Duration) bool { return wait.SleepOn(ctx, clock.System(), d) }
	for _, sleep := range []func(context.Context, time.Duration) bool{wait.Sleep, onClock} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			if slept := sleep(ctx, time.Second); !slept || time.Since(start) != time.Second {
				t.Errorf("a full sleep reported %v after %v", slept, time.Since(start))
			}
			if slept := sleep(ctx, time.Hour); slept || time.Since(start) != 3*time.Second {
				t.Errorf("a cancelled sleep reported %v after %v", slept, time.Since(start))
			}
			for range 100 {
				if sleep(ctx, 0) {
					t.Fatal("a sleep succeeded after its context had ended")
				}
			}
		})
	}
}

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	t.Parallel()
	b := wait.Backoff{First: 3, Limit: 20}
	got := []time.Duration{b.Next(), b.Next(), b.Next(), b.Next(), b.Next()}
	b.Reset()
	got = append(got, b.Next())
	if want := []time.Duration{3, 6, 12, 20, 20, 3}; !slices.Equal(got, want) {
		t.Errorf("got %d, want %d", got, want)
	}
}

func TestDelayDoesNotOverflow(t *testing.T) {
	t.Parallel()
	for _, failed := range []int{40, 63, 64, math.MaxInt} {
		if got := wait.Delay(time.Second, math.MaxInt64, failed); got != math.MaxInt64 {
			t.Errorf("after %d failures: %v", failed, got)
		}
	}
}
