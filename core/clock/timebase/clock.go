package timebase

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

const (
	// MinJump is the least change of wall time against steady time that counts as a jump. The two are not read at the
	// same instant.
	MinJump = 100 * time.Millisecond
	// MaxSkew is how far the machine's time may be from the cluster's before it is replaced.
	MaxSkew = time.Second
)

// Clock is a clock whose Now is unchanged. It is safe for concurrent use. Times held as int64 are Unix nanoseconds.
type Clock struct {
	clock.Clock
	start   time.Time
	suspend *suspendMeter
	agreed  atomic.Pointer[bounds] // nil while too few servers are known
}

// bounds are the offsets from steady time between which no majority contradicts the machine's time.
type bounds struct{ low, high time.Duration }

// Of returns c if it is a *Clock, so that the parts of a server share one. Otherwise it starts a new one.
func Of(c clock.Clock) *Clock {
	if shared, ok := c.(*Clock); ok {
		return shared
	}
	return &Clock{Clock: c, start: c.Now(), suspend: newSuspendMeter(c)}
}

// Track implements clock.Virtual.
func (c *Clock) Track(w *clock.Wheel) {
	if virtual, ok := c.Clock.(clock.Virtual); ok {
		virtual.Track(w)
	}
}

// Origin returns the steady time at the start, which tells this clock from those of other processes.
func (c *Clock) Origin() int64 { return c.start.UnixNano() }

// Steady returns the steady time.
func (c *Clock) Steady() int64 { return c.Origin() + int64(c.elapsed(c.Now())) }

// elapsed returns the time since the start, including that in suspend.
func (c *Clock) elapsed(now time.Time) time.Duration {
	awake := now.Sub(c.start)
	return awake + c.suspend.at(time.Duration(now.UnixNano()-c.Origin())-awake)
}

// Suspended returns the time in suspend since the start. Steady time counts it, and timers do not.
func (c *Clock) Suspended() time.Duration {
	now := c.Now()
	return c.elapsed(now) - now.Sub(c.start)
}

// Read returns the steady time and the wall time.
func (c *Clock) Read() (steady, wall int64) {
	now := c.Now()
	return c.Origin() + int64(c.elapsed(now)), now.UnixNano() + int64(c.correction(now))
}

// Wall returns the wall time.
func (c *Clock) Wall() time.Time { return c.WallAt(c.Now()) }

// WallAt returns the wall time for a result of Now.
func (c *Clock) WallAt(now time.Time) time.Time { return now.Round(0).Add(c.correction(now)) }

// Jumped returns the sum of the wall time's jumps since the start, which converts steady time to wall time.
func (c *Clock) Jumped() time.Duration {
	steady, wall := c.Read()
	return time.Duration(wall - steady).Round(MinJump)
}

// Correction returns what is added to the machine's time. It is 0 unless the cluster contradicts that.
func (c *Clock) Correction() time.Duration { return c.correction(c.Now()) }

func (c *Clock) correction(now time.Time) time.Duration {
	agreed := c.agreed.Load()
	if agreed == nil {
		return 0
	}
	own := time.Duration(now.UnixNano()-c.Origin()) - c.elapsed(now)
	correction := min(max(own, agreed.low), agreed.high) - own
	if correction.Abs() <= MaxSkew {
		return 0
	}
	return correction
}

// SetPeers takes the times of the other servers' machines, each less this clock's steady time.
func (c *Clock) SetPeers(offsets []time.Duration) {
	majority := (len(offsets)+1)/2 + 1
	if majority > len(offsets) {
		c.agreed.Store(nil)
		return
	}
	sorted := slices.Sorted(slices.Values(offsets))
	c.agreed.Store(&bounds{low: sorted[len(sorted)-majority], high: sorted[majority-1]})
}
