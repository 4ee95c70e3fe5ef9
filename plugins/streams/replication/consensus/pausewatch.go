package consensus

import (
	"sync/atomic"
	"time"
)

// longPause is a time without a tick after which the other servers may have taken this one for down. It is also the
// time that this one is given to learn of that.
const longPause = time.Second

// pauseWatch notices that the whole process was paused. It reads the wall clock, which also runs while a machine is
// suspended, so setting that clock counts as a pause. It is safe for concurrent use.
type pauseWatch struct {
	tickedAt, resumedAt atomic.Int64 // Unix nanoseconds
}

func (w *pauseWatch) tick(now time.Time) {
	if !isRecent(&w.tickedAt, now) {
		w.resumedAt.Store(now.UnixNano())
	}
	w.tickedAt.Store(now.UnixNano())
}

// justResumed does not rely on the first tick after the pause, which other goroutines may precede.
func (w *pauseWatch) justResumed(now time.Time) bool {
	return !isRecent(&w.tickedAt, now) || isRecent(&w.resumedAt, now)
}

func isRecent(at *atomic.Int64, now time.Time) bool {
	return time.Duration(now.UnixNano()-at.Load()).Abs() < longPause
}

// MayBeDeposed reports whether the process has just been paused, so that a leader may not know of its successor yet.
func (g *Group) MayBeDeposed() bool { return g.node.pauses.justResumed(time.Now()) }
