package clock

import (
	"runtime"
	"time"
)

// Virtual is a Clock for tests that needs to know the wheels that run on it, so that it can wait for their timers.
type Virtual interface {
	Clock
	// Track is called by NewWheel.
	Track(*Wheel)
}

// Settle waits until every timer that is due has run, and returns a time before which no armed timer will be due. It
// returns false if the wheel is closed. It is meant for a [Virtual] clock: it spins, and a timer must not call it.
func (w *Wheel) Settle() (next time.Time, open bool) {
	for ; ; runtime.Gosched() {
		now := int64(w.clock.Now().Sub(w.start) / Tick)
		w.mu.Lock()
		tick, running, closed := w.nextLocked(), w.mu.wake == 0, w.mu.closed
		if !closed && !running && tick <= now {
			w.pokeLocked()
		}
		w.mu.Unlock()
		if closed || !running && tick > now {
			return w.start.Add(time.Duration(tick) * Tick), !closed
		}
	}
}
