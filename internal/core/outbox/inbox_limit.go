package outbox

import "time"

// A sender that waits for an inbox holds up all other traffic of its connection, so an inbox first uses free memory.
// The exception is a flood into an inbox that makes progress. That would fill any amount of memory, be stored no
// sooner, and take the processors from the writes of every stream.

// The levels of the inboxes' pool, in percent of its limit, at which an inbox with more than its share takes no more.
const (
	floodLevel   = 100 // from a sender that can wait, during a flood
	steadyLevel  = 300 // the same at other times
	smallMargin  = 50  // is added to those for a small write, such as an acknowledgement
	refusalLevel = 400 // from a sender whose wait has failed
)

const (
	// Input is a flood once it is floodBurst bytes ahead of floodRate bytes per second.
	floodRate  = 16 << 20
	floodBurst = 1 << 20
	// floodMark is the queue size in bytes above which the senders of a flood wait.
	floodMark = 4 << 20
	// stallTime is how long a receiver may take nothing before it counts as stalled.
	stallTime = time.Second
)

// writeKind says which limits apply to a write.
type writeKind struct {
	small     bool // it has at most smallWrite bytes
	refusable bool // it is refused at MaxPending, and only waits for the pool
}

// floodMeter is a leaky bucket that detects a flood. Back-pressure then hides the senders' rate, so the flood lasts
// until the meter is reset.
type floodMeter struct {
	bytes   int64
	updated time.Time
	flooded bool
}

func (m *floodMeter) add(bytes int64, now time.Time) {
	elapsed := min(now.Sub(m.updated), time.Minute)
	m.bytes = max(m.bytes-int64(elapsed.Seconds()*floodRate), 0)
	m.flooded = m.flooded || m.bytes > floodBurst // one large message is no flood
	m.bytes += bytes
	m.updated = now
}

// meterLocked records bytes that are about to be queued in an inbox.
func (o *Outbox) meterLocked(bufs [][]byte, now time.Time) {
	if o.mu.pending == 0 || o.untilStallLocked(now) <= 0 {
		o.inbox.meter = floodMeter{}
		return
	}
	o.inbox.meter.add(int64(Size(bufs)), now)
}

// untilStallLocked returns the time after which the receiver counts as stalled, unless it takes something.
func (o *Outbox) untilStallLocked(now time.Time) time.Duration {
	if len(o.mu.queue) == 0 {
		return stallTime
	}
	return stallTime - min(now.Sub(o.mu.queue[0].queued), now.Sub(o.mu.lastWrite))
}

// waitLimitsLocked returns the level of the pool, and the queue size in bytes, above which a write waits.
func (o *Outbox) waitLimitsLocked(kind writeKind) (level, mark int64) {
	level, mark = floodLevel, o.limits.highWater()
	switch {
	case !o.limits.Refuse: // a route
	case o.inbox.meter.flooded && o.untilStallLocked(o.clock.Now()) > 0:
		mark = min(mark, floodMark)
	default:
		level = steadyLevel
	}
	if kind.small {
		level += smallMargin
	}
	if kind.small || kind.refusable {
		mark = o.limits.MaxPending
	}
	return level, mark
}

// wakeAtStallLocked wakes the waiting sender when a stall would raise its limits.
func (o *Outbox) wakeAtStallLocked(now time.Time) {
	left := o.untilStallLocked(now)
	if !o.inbox.meter.flooded || left <= 0 {
		return
	}
	o.clock.Arm(&o.inbox.stallTimer, left, func(time.Time) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.inbox.wakeLocked()
	})
}
