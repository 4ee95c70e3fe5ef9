package engine

import "github.com/trellismq/trellis/plugins/streams/engine/internal/index"

// A count that nobody reads is dropped when following removals has cost about as much as computing it did.
const (
	minUnreadUpdates = 8
	stepsPerUpdate   = 32 // see index.Index.Steps
)

// remainingCount caches the number of matching messages that a consumer has not delivered. Removals and deliveries
// update it at once; new messages are added when it is read.
type remainingCount struct {
	consumer *Consumer
	valid    bool
	count    uint64 // of the messages up to upTo
	upTo     uint64
	unread   uint64 // updates by removals since the last read
	cost     uint64 // index steps of the initial count
}

// getLocked returns the current number.
func (r *remainingCount) getLocked() uint64 {
	c, s := r.consumer, r.consumer.stream
	initial, steps := !r.valid || s.followingLocked(), s.index.Steps() // a follower does not track removals
	if initial {
		r.valid, r.count, r.upTo = true, 0, max(c.acks.Next()-1, c.acks.SelectedTo())
		for range c.selectedLocked(c.acks.Next()) {
			r.count++
		}
		r.cost = r.count * stepsPerUpdate
	}
	if s.state.Last > r.upTo {
		r.count += s.index.Count(r.upTo+1, c.filter)
		r.upTo = s.state.Last
	}
	if initial {
		r.cost += s.index.Steps() - steps
	}
	r.unread = 0
	s.consumers.trackLocked(c)
	return r.count
}

// refreshLocked brings the count up to date if that needs pages of the index. It unlocks the stream to load them.
func (r *remainingCount) refreshLocked() error {
	c, s := r.consumer, r.consumer.stream
	current := func() bool { return r.valid && !s.followingLocked() }
	if c.acks.Next() > s.index.PagedTo() || current() && r.upTo >= s.index.PagedTo() {
		return nil
	}
	var pins index.Pins
	defer pins.Release()
	_, err := s.preloadLocked(&pins, func() {
		switch {
		case c.deleted:
		case current():
			s.index.Count(r.upTo+1, c.filter)
		default:
			for _, seq := range c.acks.SelectedFrom(c.acks.Next()) {
				s.index.Get(seq)
			}
			s.index.Count(max(c.acks.Next(), c.acks.SelectedTo()+1), c.filter)
		}
	})
	if err != nil || c.deleted {
		return err
	}
	r.getLocked()
	return s.indexErrLocked()
}

// startLocked sets the count of a new consumer that has selected n messages, and so spares it their pages.
func (r *remainingCount) startLocked(n int) {
	r.valid = true
	r.count, r.cost = uint64(n), uint64(n)*stepsPerUpdate
	r.upTo = r.consumer.stream.state.Last
}

// rewoundLocked restores a count that was valid before the consumer moved back from the position oldNext.
func (r *remainingCount) rewoundLocked(oldNext uint64) {
	r.valid = true
	if next := r.consumer.acks.Next(); next < oldNext {
		for m := range r.consumer.matchingLocked(next) {
			if m.Seq >= oldNext || m.Seq > r.upTo {
				break
			}
			r.count++
		}
	}
}

// removedLocked accounts for a message that is about to leave the stream.
func (r *remainingCount) removedLocked(m index.Message) {
	if c := r.consumer; !r.valid || m.Seq < c.acks.Next() || m.Seq > r.upTo || !c.matchesLocked(m) {
		return
	}
	r.count--
	if r.unread++; r.unread > minUnreadUpdates+r.cost/stepsPerUpdate {
		r.valid = false
	}
}
