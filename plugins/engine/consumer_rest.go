package engine

import (
	"iter"
	"math"
	"slices"
)

// rest is how many messages a consumer was never given. It is counted when somebody asks; what comes is added with
// the next question, and what goes is taken off at once.
type rest struct {
	known   bool
	count   uint64 // up to upto
	upto    uint64
	unasked int // messages taken off since it was asked for
}

// mostUnasked is how long a count is kept up for whom nobody asks.
const mostUnasked = 1 << 14

// remainingLocked is the number of messages that were never given.
func (c *Consumer) remainingLocked() uint64 {
	r, x, l := &c.rest, c.stream.index, c.ledger
	if !r.known {
		*r = rest{known: true, upto: l.next - 1}
		for range c.chosenLocked(l.next) {
			r.count++
		}
		r.upto = max(r.upto, l.chosenTo)
	}
	if last := c.stream.state.Last; last > r.upto {
		r.count += x.matching(r.upto+1, c.filter)
		r.upto = last
	}
	r.unasked = 0
	if r.count > 0 {
		c.stream.consumers.careful = min(c.stream.consumers.careful, l.next)
	}
	return r.count
}

// wantsLocked tells whether a message that was not delivered is one to deliver.
func (c *Consumer) wantsLocked(m message) bool {
	if m.seq <= c.ledger.chosenTo {
		if _, chosen := slices.BinarySearch(c.ledger.chosen, m.seq); !chosen {
			return false
		}
	}
	return c.filter.wants(m.subject)
}

// holdsLocked tells whether the consumer needs a message, delivered or not.
func (c *Consumer) holdsLocked(m message) bool {
	if m.seq >= c.ledger.next {
		return c.wantsLocked(m)
	}
	if len(c.lent) > 0 {
		_, lent := slices.BinarySearch(c.lent, m.seq)
		return lent
	}
	return c.ledger.holds(m.seq)
}

// chosenLocked are the chosen messages from a sequence on.
func (c *Consumer) chosenLocked(seq uint64) iter.Seq[message] {
	return func(yield func(message) bool) {
		if seq > c.ledger.chosenTo {
			return
		}
		first, _ := slices.BinarySearch(c.ledger.chosen, seq)
		for _, seq := range c.ledger.chosen[first:] {
			if m, ok := c.stream.index.get(seq); ok && c.filter.wants(m.subject) && !yield(m) {
				return
			}
		}
	}
}

// wantedLocked are the messages from a sequence on that are, or were, to be delivered.
func (c *Consumer) wantedLocked(seq uint64) iter.Seq[message] {
	return func(yield func(message) bool) {
		for m := range c.chosenLocked(seq) {
			if !yield(m) {
				return
			}
		}
		c.stream.index.messages(max(seq, c.ledger.chosenTo+1), c.filter)(yield)
	}
}

// goingLocked takes a message that leaves the stream out of the consumer's books.
func (c *Consumer) goingLocked(m message) {
	l, r := c.ledger, &c.rest
	if place := l.find(m.seq); place != 0 {
		c.vanishLocked(place)
		return
	}
	if !r.known || m.seq < l.next || m.seq > r.upto || !c.wantsLocked(m) {
		return
	}
	r.count--
	if r.unasked++; r.unasked > mostUnasked {
		r.known = false
	}
}

// carefulLocked is the first sequence whose loss the consumer has to be told of.
func (c *Consumer) carefulLocked() uint64 {
	first := uint64(math.MaxUint64)
	if c.rest.known && c.rest.count > 0 {
		first = c.ledger.next
	}
	if c.ledger.first != 0 {
		first = min(first, c.ledger.get(c.ledger.first).seq)
	}
	return first
}
