package broker

import "slices"

// maxClosedInterest bounds the subscriptions that are kept for all closed connections together. A connection that
// loses its list keeps its count.
const maxClosedInterest = 100_000

// closedRing is a ring buffer of the most recently closed connections. Its entries are immutable.
type closedRing struct {
	capacity int
	entries  []*Connection
	oldest   int // index in entries
	interest int // subscriptions in entries
}

func (r *closedRing) add(c *Connection) {
	if r.capacity == 0 {
		return
	}
	if len(c.interest) > maxClosedInterest {
		c.interest = nil
	}
	r.interest += len(c.interest)
	if len(r.entries) < r.capacity {
		r.entries = append(r.entries, c)
	} else {
		r.interest -= len(r.entries[r.oldest].interest)
		r.entries[r.oldest] = c
		r.oldest = (r.oldest + 1) % r.capacity
	}
	for i := 0; r.interest > maxClosedInterest; i++ {
		r.dropInterest((r.oldest + i) % len(r.entries))
	}
}

// dropInterest replaces an entry by a copy without subscriptions.
func (r *closedRing) dropInterest(i int) {
	if len(r.entries[i].interest) == 0 {
		return
	}
	stripped := *r.entries[i]
	r.interest -= len(stripped.interest)
	stripped.interest = nil
	r.entries[i] = &stripped
}

// all returns the entries, oldest first.
func (r *closedRing) all() []*Connection {
	return slices.Concat(r.entries[r.oldest:], r.entries[:r.oldest])
}
