package consensus

import (
	"testing"
	"time"
)

func TestALongPauseIsNoticedAtOnceAndForASecond(t *testing.T) {
	t.Parallel()
	for pause, noticed := range map[time.Duration]bool{
		tickInterval: false, 3 * tickInterval: false, longPause: true, time.Hour: true, -time.Hour: true,
	} {
		var w pauseWatch
		now := time.Unix(1e9, 0)
		w.tickedAt.Store(now.UnixNano())
		now = now.Add(pause)
		if w.justResumed(now) != noticed {
			t.Errorf("before the first tick, a pause of %v is noticed: %v", pause, !noticed)
		}
		for since := time.Duration(0); since < 2*longPause; since += tickInterval {
			w.tick(now.Add(since))
			if got := w.justResumed(now.Add(since)); got != (noticed && since < longPause) {
				t.Errorf("after %v, a pause of %v is noticed: %v", since, pause, got)
			}
		}
	}
}
