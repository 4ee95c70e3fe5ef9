package engine

import (
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/core/subject"
)

// consumerSet holds the consumers of one stream, and routes the stream's changes to those that they concern.
type consumerSet struct {
	stream   *Stream
	byName   map[string]*Consumer
	byFilter subject.Tree[[]*Consumer] // consumers without filters are under ">"
	log      consumerLog

	// The numbers of waiting and of live consumers. They may be read without the stream's lock.
	waiting, live atomic.Int32
	announced     uint64 // the waiting consumers were notified of all matching messages up to this sequence

	retaining   consumerGroup // those with retained messages
	refiltered  consumerGroup // those that may have unacknowledged messages which their filters no longer match
	trackedFrom uint64        // the removal of a lower sequence concerns no consumer
	lastHolder  *Consumer     // held the last message that heldLocked asked about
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
	for _, pattern := range c.settings.patterns() {
		others, _ := cs.byFilter.Get(pattern)
		cs.byFilter.Set(pattern, append(slices.Clip(others), c))
	}
}

// removeLocked undoes addLocked.
func (cs *consumerSet) removeLocked(c *Consumer) {
	delete(cs.byName, c.name)
	if cs.lastHolder == c {
		cs.lastHolder = nil
	}
	for _, pattern := range c.settings.patterns() {
		others, _ := cs.byFilter.Get(pattern)
		if others = slices.DeleteFunc(slices.Clone(others), func(o *Consumer) bool { return o == c }); len(others) > 0 {
			cs.byFilter.Set(pattern, others)
		} else {
			cs.byFilter.Delete(pattern)
		}
	}
}

// matchingLocked yields the consumers whose filters match a subject, once per matching filter.
func (cs *consumerSet) matchingLocked(name []byte) iter.Seq[*Consumer] {
	return func(yield func(*Consumer) bool) {
		cs.byFilter.Match(subject.View(name), func(all []*Consumer) bool {
			for _, c := range all {
				if !yield(c) {
					return false
				}
			}
			return true
		})
	}
}

// listening reports whether some consumer waits for new messages or is about to.
func (cs *consumerSet) listening() bool { return cs.waiting.Load() > 0 || cs.live.Load() > 0 }

// announce notifies the waiting consumers of the newly committed messages above after and up to last.
func (cs *consumerSet) announce(after, last uint64) {
	if !cs.listening() || after == last {
		return
	}
	s := cs.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range cs.retaining {
		if c.live.retained[0].Seq <= last {
			c.cursor.notifyLocked()
		}
	}
	for m := range s.index.Messages(after+1, nil) {
		if m.Seq > last || cs.waiting.Load() == 0 {
			break
		}
		for c := range cs.matchingLocked(s.index.Name(m.Subject)) {
			c.cursor.arrivedLocked(m.Seq)
		}
	}
	cs.announced = last
}

// trackLocked makes sure that a consumer learns of the removals that concern it: those of its unacknowledged messages,
// and of the messages in its remaining count.
func (cs *consumerSet) trackLocked(c *Consumer) {
	if c.remaining.valid && c.remaining.count > 0 {
		cs.trackedFrom = min(cs.trackedFrom, c.acks.Next())
	}
	if lowest := c.acks.LowestUnacked(); lowest != 0 {
		cs.trackedFrom = min(cs.trackedFrom, lowest)
	}
}

// beforeRemovalLocked updates the consumers for a message that is about to be removed although they may still need
// it. No copy is retained of a message that is to be erased.
func (cs *consumerSet) beforeRemovalLocked(seq uint64, erase bool) {
	retain := cs.live.Load() > 0 && !erase && cs.recentLocked(seq)
	if !retain && seq < cs.trackedFrom {
		return
	}
	m, ok := cs.stream.index.Get(seq)
	if ok && retain {
		cs.retainLocked(m)
	}
	if !ok || seq < cs.trackedFrom {
		return
	}
	cs.trackedFrom = math.MaxUint64
	for _, c := range cs.byName {
		if !c.dropRemovedLocked(seq) {
			c.remaining.removedLocked(m)
		}
		cs.trackLocked(c)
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
	for _, c := range cs.byName {
		if slices.ContainsFunc(c.settings.patterns(), notCovered) {
			continue
		}
		if next := c.nextMatchLocked(); next != 0 {
			c.advanceLocked(next)
		} else {
			c.advanceLocked(cs.stream.state.Last + 1)
		}
	}
}

// advanceLocked moves the consumer to next, past purged messages.
func (c *Consumer) advanceLocked(next uint64) {
	if next > c.acks.Next() {
		c.acks.AdvanceTo(next)
		c.invalidateLocked()
	}
	c.propagateLocked()
}
