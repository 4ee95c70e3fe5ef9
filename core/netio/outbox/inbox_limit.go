package outbox

// A sender that waits for an inbox holds up all other traffic of its connection, so an inbox first uses free memory.
// For the exception, see inbox_pace.go.

// The levels of a pool, in percent of its limit, at which a queue with more than its share takes no more.
const (
	routeLevel    = 100 // for a route or a hub
	inboxLevel    = 300 // for an inbox, from a sender that can wait
	smallMargin   = 50  // is added to those for a small write, such as an acknowledgement
	refusalLevel  = 400 // for an inbox, from a sender whose wait has failed
	inFlightLevel = 600 // for an inbox, from a leaf node that has been asked to pause
)

// writeKind says which limits apply to a write.
type writeKind struct {
	small     bool // it has at most smallWrite bytes
	refusable bool // unless the inbox is paced, it is refused at MaxPending, and only waits for the pool
}

// waitLimitsLocked returns the level of the pool, and the queue size in bytes, above which a write waits.
func (o *Outbox) waitLimitsLocked(kind writeKind) (level, mark int64) {
	level, mark = routeLevel, o.limits.highWater()
	if o.limits.Refuse {
		level = inboxLevel
	}
	if kind.small {
		level += smallMargin
	}
	if kind.small || o.refusesLocked(kind) {
		mark = o.limits.MaxPending
	}
	return level, mark
}

// refusesLocked reports whether a write that does not fit into MaxPending is refused instead of waiting.
func (o *Outbox) refusesLocked(kind writeKind) bool { return kind.refusable && !o.inbox.pace.on.Load() }
