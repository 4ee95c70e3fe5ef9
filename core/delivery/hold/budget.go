package hold

import "time"

const (
	// maxLeafHold is when a hold for a leaf cluster ends by itself.
	maxLeafHold = 5 * time.Second
	// A wait is paid off after holdCost times its length. A publisher that owes maxHoldDebt is not held.
	holdCost    = 5
	maxHoldDebt = 15 * time.Second
)

// Budget limits the share of its time for which leaf clusters hold a publisher.
type Budget struct {
	countedTo time.Time
	debt      time.Duration // at countedTo
}

// Allows reports whether the publisher may be held.
func (b *Budget) Allows(now time.Time) bool { return b.debtAt(now) < maxHoldDebt }

func (b *Budget) debtAt(t time.Time) time.Duration { return max(b.debt-t.Sub(b.countedTo), 0) }

// Spend counts a wait, except for its overlap with the previous one.
func (b *Budget) Spend(start, end time.Time) {
	length := min(end.Sub(start), end.Sub(b.countedTo), maxLeafHold)
	b.debt = b.debtAt(end.Add(-length)) + (holdCost-1)*length
	b.countedTo = end
}
