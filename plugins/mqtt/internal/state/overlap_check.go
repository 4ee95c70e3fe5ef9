package state

import "time"

// The copy for which a message waits (overlap.go) may never come: the message has expired in between, or the consumer
// of a page had passed it before it got the filter. So the session asks a consumer that is idle where it stands.

const (
	// copyCheckInterval is the time between two checks of a consumer whose copy is awaited.
	copyCheckInterval = 200 * time.Millisecond
	// askAtIdleChecks is the number of checks at which a consumer has been idle for a whole interval.
	askAtIdleChecks = 2
	// maxIdleChecks is the number of checks after which a consumer is not waited for until it delivers again.
	maxIdleChecks = 30
)

func (out *outbound) armCopyCheckLocked() {
	if out.awaitsCopies {
		return
	}
	out.awaitsCopies = true
	out.session.account.manager.wheel.Arm(&out.copyTimer, copyCheckInterval, func(time.Time) { go out.checkAwaited() })
}

// checkAwaited notes which awaited consumers deliver nothing although they could.
func (out *outbound) checkAwaited() {
	s := out.session
	s.mu.Lock()
	defer s.mu.Unlock()
	out.awaitsCopies = false
	if !s.activeLocked() || len(out.waiting) == 0 {
		return
	}
	open := make(map[string]int)
	for from := range out.byOrigin {
		open[from.consumer]++
	}
	awaited, newest := out.awaitedLocked()
	for c := range awaited {
		if c.config.MaxAckPending > 0 && open[c.config.Durable] >= c.config.MaxAckPending {
			continue // it waits for the client
		}
		c.idleChecks++
		if c.idleChecks == askAtIdleChecks {
			go c.askPosition(newest)
		}
	}
	out.passArrivalsLocked()
	s.flushLocked()
}

// awaitedLocked returns the consumers that have yet to deliver their copy of a first arrival, and the highest sequence
// of all arrivals.
func (out *outbound) awaitedLocked() (awaited map[*consumer]bool, newest uint64) {
	awaited = make(map[*consumer]bool)
	for _, c := range out.waiting {
		first := c.arrivals[0].outgoing
		newest = max(newest, c.arrivals[len(c.arrivals)-1].origin.seq)
		out.eachOtherFilterLocked(first, func(f *filterEntry, key string) bool {
			other := out.consumers[key]
			if other != nil && first.origin.seq > f.options.Since && other.isAwaited(first.origin.seq) {
				awaited[other] = true
			}
			return true
		})
	}
	return awaited, newest
}

// askPosition ends the wait for the copies up to a stored sequence if the consumer has none left to deliver. It blocks.
func (c *consumer) askPosition(stored uint64) {
	s := c.out.session
	info, err := s.account.js.ConsumerInfo(messageStream, c.config.Durable)
	if err != nil || info == nil || info.NumPending > 0 {
		return // its next delivery or maxIdleChecks ends the wait
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.activeLocked() {
		return
	}
	c.reached = max(c.reached, stored)
	c.idleChecks = 0
	c.out.passArrivalsLocked()
	s.flushLocked()
}
