package session

import (
	"testing"
	"time"
)

func TestLameDuckClosesAllWithinTheDuration(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		clients  int
		within   time.Duration
		atOnce   int
		interval time.Duration
	}{
		{0, time.Minute, 1, time.Second},
		{1, time.Minute, 1, time.Second},
		{10, 110 * time.Second, 1, time.Second},
		{220, 110 * time.Second, 1, 500 * time.Millisecond},
		{1000, time.Second, 1, time.Millisecond},
		{1001, time.Second, 2, time.Millisecond},
		{1_000_000, 20 * time.Second, 50, time.Millisecond},
		{5, 0, 5, time.Millisecond},
	} {
		atOnce, interval := closePace(test.clients, test.within)
		if atOnce != test.atOnce || interval != test.interval {
			t.Errorf("%d clients within %v: %d every %v at most, want %d every %v",
				test.clients, test.within, atOnce, interval, test.atOnce, test.interval)
		}
		if pauses := (test.clients+atOnce-1)/atOnce - 1; time.Duration(pauses)*interval > test.within {
			t.Errorf("%d clients take longer than %v", test.clients, test.within)
		}
	}
}
