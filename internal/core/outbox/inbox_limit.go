package outbox

import "time"

// A sender that waits for an inbox holds up all other traffic of its connection, so an inbox first uses free memory.
// The exception is floods into several inboxes that make progress. Those would fill any amount of memory, be stored no
// sooner, and take the processors from the writes of every stream.

// The levels of a pool, in percent of its limit, at which a queue with more than its share takes no more.
const (
	routeLevel    = 100 // for a route or a hub
	inboxLevel    = 300 // for an inbox, from a sender that can wait
	smallMargin   = 50  // is added to those for a small write, such as an acknowledgement
	refusalLevel  = 400 // for an inbox, from a sender whose wait has failed
	inFlightLevel = 600 // for an inbox, from a leaf node that has been asked to pause
)

const (
	// Input is a flood once it is floodBurst bytes ahead of floodRate bytes per second.
	floodRate  = 16 << 20
	floodBurst = 1 << 20
	// floodMark is the queue size in bytes above which the senders of a flood wait, while all inboxes together hold
	// more than floodTotal. One stream alone reaches its default high-water mark first.
	floodMark, floodTotal = 4 << 20, 96 << 20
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
	level, mark = routeLevel, o.limits.highWater()
	if o.limits.Refuse {
		level = inboxLevel
	}
	if o.sharesFloodLocked() {
		mark = min(mark, floodMark)
	}
	if kind.small {
		level += smallMargin
	}
	if kind.small || kind.refusable {
		mark = o.limits.MaxPending
	}
	return level, mark
}

// sharesFloodLocked reports whether the inbox is flooded and makes progress, while all inboxes exceed floodTotal.
func (o *Outbox) sharesFloodLocked() bool {
	pool := o.limits.Pool
	crowded := pool != nil && pool.Used() > floodTotal
	return o.inbox.meter.flooded && crowded && o.untilStallLocked(o.clock.Now()) > 0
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
