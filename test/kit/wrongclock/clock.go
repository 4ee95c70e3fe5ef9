package wrongclock

import (
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/trellismq/trellis/core/clock"
)

// Clock implements clock.Clock. The zero value tells the right time.
type Clock struct{ offset, suspended atomic.Int64 }

// Set puts the clock ahead of the right time, or behind it.
func (c *Clock) Set(offset time.Duration) { c.offset.Store(int64(offset)) }

// Suspend lets time pass that neither the monotonic clock nor the timers count.
func (c *Clock) Suspend(d time.Duration) {
	c.suspended.Add(int64(d))
	c.offset.Add(int64(d))
}

// Suspended returns the total of Suspend.
func (c *Clock) Suspended() time.Duration { return time.Duration(c.suspended.Load()) }

// reference has a monotonic reading, which the times inside a bubble lack.
var reference = time.Now()

// timeLayout is the start of a time.Time, which has no method that changes only one of its two readings.
type timeLayout struct {
	_         uint64
	monotonic int64
}

// Now implements clock.Clock.
func (c *Clock) Now() time.Time {
	right := time.Now()
	elapsed, offset := right.Sub(reference), time.Duration(c.offset.Load())
	now := reference.Add(elapsed + offset)
	(*timeLayout)(unsafe.Pointer(&now)).monotonic -= int64(offset)
	if now.Sub(reference) != elapsed {
		panic("the layout of time.Time has changed")
	}
	return now
}

// After implements clock.Clock.
func (c *Clock) After(d time.Duration) (<-chan time.Time, func()) { return clock.System().After(d) }
