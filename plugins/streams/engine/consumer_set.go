package engine

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
)

// consumerSet holds the consumers of one stream, and routes the stream's changes to those that they concern.
type consumerSet struct {
	stream *Stream
	byName map[string]*Consumer
	routes routeTable
	log    consumerLog

	// The numbers of waiting and of live consumers. They may be read without the stream's lock.
	waiting, live atomic.Int32
	announced     uint64 // the waiting consumers were notified of all matching messages up to this sequence

	retaining  consumerGroup // those with retained messages
	refiltered consumerGroup // those that may have unacknowledged messages which their filters no longer match
	lastHolder *Consumer     // held the last message that heldLocked asked about

	// The removal of a sequence below trackedFrom concerns no consumer. The bound is raised from time to time.
	trackedFrom     uint64
	trackedRemovals int    // removals at or above the bound since it was raised
	pass            uint64 // numbers the operations that must visit each consumer only once; see routing.firstVisit
}

// consumerGroup is a set of consumers. The zero value is empty.
type consumerGroup map[*Consumer]struct{}

func (g *consumerGroup) add(c *Consumer) {
	if *g == nil {
		*g = make(consumerGroup)
	}
	(*g)[c] = struct{}{}
}

// Consumer returns the consumer with a name, or nil.
func (s *Stream) Consumer(name string) *Consumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.consumers.byName[name]
}

// Consumers returns all consumers, including hidden ones, sorted by name.
func (s *Stream) Consumers() []*Consumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.consumers.sortedLocked()
}

func (cs *consumerSet) sortedLocked() []*Consumer {
	byName := func(a, b *Consumer) int { return strings.Compare(a.name, b.name) }
	return slices.SortedFunc(maps.Values(cs.byName), byName)
}

// addLocked registers a consumer under its name and filters.
func (cs *consumerSet) addLocked(c *Consumer) {
	if cs.byName == nil {
		cs.byName = make(map[string]*Consumer)
	}
	cs.byName[c.name] = c
	cs.routes.add(c)
	c.evictions.enlistLocked()
	if c.cursor.waiting {
		c.routing.enlist(roleWaiting)
	}
	if c.live.active {
		c.routing.enlist(roleLive)
	}
	cs.trackLocked(c)
}

// removeLocked undoes addLocked.
func (cs *consumerSet) removeLocked(c *Consumer) {
	delete(cs.byName, c.name)
	cs.routes.remove(c)
	if cs.lastHolder == c {
		cs.lastHolder = nil
	}
}

// listening reports whether some consumer waits for new messages or is about to.
func (cs *consumerSet) listening() bool { return cs.waiting.Load() > 0 || cs.live.Load() > 0 }

// announce notifies the waiting consumers of the newly committed messages above after and up to last.
func (cs *consumerSet) announce(after, last uint64, t *runqueue.Turn) {
	if !cs.listening() || after == last {
		return
	}
	s := cs.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turn = t
	for c := range cs.retaining {
		if c.live.retained[0].Seq <= last {
			c.cursor.notifyLocked()
		}
	}
	for m := range s.index.Messages(after+1, nil) {
		if m.Seq > last || cs.waiting.Load() == 0 {
			break
		}
		cs.routes.each(s.index, m.Subject, func(r *route) bool {
			cs.routes.visit(r, roleWaiting, func(c *Consumer) bool {
				c.cursor.arrivedLocked(m.Seq)
				return c.cursor.waiting
			})
			return true
		})
	}
	cs.announced = last
	s.turn = nil
}

// untracked is the tracking bound of a consumer that no removal concerns.
const untracked = math.MaxUint64

// trackingBoundLocked returns the lowest sequence whose removal concerns the consumer: that of an unacknowledged
// message, or of one in its remaining count.
func (c *Consumer) trackingBoundLocked() uint64 {
	if lowest := c.acks.LowestUnacked(); lowest != 0 {
		return lowest
	}
	if c.remaining.valid && c.remaining.count > 0 {
		return c.acks.Next()
	}
	return untracked
}

// trackLocked makes sure that a consumer learns of the removals that concern it.
func (cs *consumerSet) trackLocked(c *Consumer) {
	if bound := c.trackingBoundLocked(); bound < c.routing.trackedFrom {
		c.routing.track(bound)
		cs.trackedFrom = min(cs.trackedFrom, bound)
	}
}

// retrackLocked is trackLocked for a caller that is raising a bound. It returns the consumer's own.
func (cs *consumerSet) retrackLocked(c *Consumer) uint64 {
	cs.trackLocked(c)
	c.routing.trackedFrom = c.trackingBoundLocked()
	return c.routing.trackedFrom
}

// beforeRemovalLocked updates the consumers for a message that is about to be removed although they may still need
// it. No copy is retained of a message that is to be erased.
func (cs *consumerSet) beforeRemovalLocked(seq uint64, erase bool) {
	retain := !erase && seq >= cs.retainFromLocked()
	if !retain && seq < cs.trackedFrom {
		return
	}
	m, ok := cs.stream.index.Get(seq)
	if ok && retain {
		cs.retainLocked(m)
	}
	if ok && seq >= cs.trackedFrom {
		cs.updateTrackingLocked(m)
	}
}

// updateTrackingLocked takes a message out of the unacknowledged messages and remaining counts that have it.
func (cs *consumerSet) updateTrackingLocked(m index.Message) {
	cs.pass++
	cs.dropRefilteredLocked(m)
	cs.routes.each(cs.stream.index, m.Subject, func(r *route) bool {
		if m.Seq < r.trackedFrom {
			return true
		}
		r.trackedFrom = untracked
		cs.routes.visit(r, roleTracking, func(c *Consumer) bool {
			if c.routing.firstVisit(cs.pass) && !c.dropRemovedLocked(m.Seq) {
				c.remaining.removedLocked(m)
			}
			bound := cs.retrackLocked(c)
			r.trackedFrom = min(r.trackedFrom, bound)
			return bound != untracked
		})
		return true
	})
	// Raising the overall bound visits every consumer, so it is done rarely enough to cost O(1) per removal.
	if cs.trackedRemovals++; cs.trackedRemovals > 4*len(cs.byName) {
		cs.trackedFrom, cs.trackedRemovals = untracked, 0
		for _, c := range cs.byName {
			bound := cs.retrackLocked(c)
			cs.trackedFrom = min(cs.trackedFrom, bound)
		}
		cs.routes.steps += uint64(len(cs.byName))
	}
}

// beforeBulkRemovalLocked is beforeRemovalLocked for all messages below end, none of which may need retaining.
func (cs *consumerSet) beforeBulkRemovalLocked(end uint64) {
	for _, c := range cs.byName {
		for d := range c.acks.Unacked {
			if d.Seq >= end {
				break
			}
			c.dropRemovedLocked(d.Seq)
		}
		if c.acks.Next() < end {
			c.remaining.valid = false
		}
	}
}

// advanceAllLocked moves all consumers past the messages below end, which are about to be purged. It emits no events
// for the pending ones.
func (cs *consumerSet) advanceAllLocked(end uint64) {
	for _, c := range cs.byName {
		for d := range c.acks.Unacked {
			if d.Seq >= end {
				break
			}
			c.acks.Drop(d.Seq)
		}
		c.acks.Acked = c.acks.Acked[:0]
		c.advanceLocked(end)
	}
}

// advanceCoveredLocked follows a purge by subject. It moves each consumer whose filters the purged pattern covers to
// its next remaining message. Other consumers have merely lost some messages.
func (cs *consumerSet) advanceCoveredLocked(purged string) {
	notCovered := func(pattern string) bool { return !subject.SubsetOf(pattern, purged) }
	var covered []*Consumer
	cs.pass++
	cs.routes.eachWithin(purged, func(r *route) {
		cs.routes.visit(r, roleMember, func(c *Consumer) bool {
			if c.routing.firstVisit(cs.pass) && !slices.ContainsFunc(c.settings.patterns(), notCovered) {
				covered = append(covered, c)
			}
			return true
		})
	})
	for _, c := range covered {
		c.advanceLocked(cmp.Or(c.nextMatchLocked(), cs.stream.state.Last+1))
	}
}

// advanceLocked moves the consumer to next, past purged messages.
func (c *Consumer) advanceLocked(next uint64) {
	if next >= c.acks.Next() && next > c.acks.Delivered().Stream+1 {
		blocked := c.cursor.blocked
		c.acks.AdvanceTo(next)
		c.invalidateLocked()
		c.cursor.blocked = blocked // the purge may have made room under MaxPending
	}
	c.propagateLocked()
}
