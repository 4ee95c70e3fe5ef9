package engine

import "github.com/trellismq/trellis/plugins/engine/internal/index"

// maxUnreadUpdates is how many removals a remainingCount follows without being read. Then it is dropped.
const maxUnreadUpdates = 1 << 14

// remainingCount caches the number of matching messages that a consumer has not delivered. Removals and deliveries
// update it at once; new messages are added when it is read.
type remainingCount struct {
	consumer *Consumer
	valid    bool
	count    uint64 // of the messages up to upTo
	upTo     uint64
	unread   int // updates by removals since the last read
}

// getLocked returns the current number.
func (r *remainingCount) getLocked() uint64 {
	c, s := r.consumer, r.consumer.stream
	if !r.valid {
		r.valid, r.count, r.upTo = true, 0, max(c.acks.Next()-1, c.acks.SelectedTo())
		for range c.selectedLocked(c.acks.Next()) {
			r.count++
		}
	}
	if s.state.Last > r.upTo {
		r.count += s.index.Count(r.upTo+1, c.filter)
		r.upTo = s.state.Last
	}
	r.unread = 0
	s.consumers.trackLocked(c)
	return r.count
}

// removedLocked accounts for a message that is about to leave the stream.
func (r *remainingCount) removedLocked(m index.Message) {
	if c := r.consumer; !r.valid || m.Seq < c.acks.Next() || m.Seq > r.upTo || !c.matchesLocked(m) {
		return
	}
	r.count--
	if r.unread++; r.unread > maxUnreadUpdates {
		r.valid = false
	}
}
