package engine

import (
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/core/subject"
)

// consumers are those of one stream. Guarded by Stream.mu, but for idle and live.
type consumers struct {
	byName   map[string]*Consumer
	byFilter subject.Tree[[]*Consumer] // those without a filter are under ">"
	all      []*Consumer               // the one whose image is the oldest in the log first
	last     uint64                    // the last number given
	logged   uint64                    // bytes that went to the log
	images   uint64                    // bytes that an image of each consumer takes
	changed  []*Consumer               // have changes that are in no step
	idle     atomic.Int32              // wait for messages
	told     uint64                    // those who wait have been told of every message up to here
	// live counts the live consumers, and retaining are those that have retained messages. See liveState.
	live      atomic.Int32
	retaining map[*Consumer]struct{}
	// refiltered are the consumers that may have deliveries which their filters no longer match.
	refiltered map[*Consumer]struct{}
	// careful: no consumer notices if a message below this sequence goes.
	careful uint64
	slowest *Consumer // held the message that was last asked for
}

// Consumer returns the consumer of a name, or nil.
func (s *Stream) Consumer(name string) *Consumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.consumers.byName[name]
}

// Consumers are all consumers by name, hidden ones included.
func (s *Stream) Consumers() []*Consumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.Clone(s.consumers.all)
	slices.SortFunc(all, func(a, b *Consumer) int { return strings.Compare(a.name, b.name) })
	return all
}

// enter makes a consumer known under its name and filters.
func (k *consumers) enter(c *Consumer) {
	if k.byName == nil {
		k.byName = make(map[string]*Consumer)
	}
	k.byName[c.name] = c
	k.all = append(k.all, c)
	for _, f := range c.patterns() {
		others, _ := k.byFilter.Get(f)
		k.byFilter.Set(f, append(slices.Clip(others), c))
	}
}

// leave is the opposite of enter.
func (k *consumers) leave(c *Consumer) {
	delete(k.byName, c.name)
	k.all = slices.DeleteFunc(k.all, func(o *Consumer) bool { return o == c })
	for _, f := range c.patterns() {
		others, _ := k.byFilter.Get(f)
		others = slices.DeleteFunc(slices.Clone(others), func(o *Consumer) bool { return o == c })
		if len(others) == 0 {
			k.byFilter.Delete(f)
		} else {
			k.byFilter.Set(f, others)
		}
	}
}

func (c *Consumer) patterns() []string {
	if len(c.settings.Filters) == 0 {
		return []string{">"}
	}
	return c.settings.Filters
}

// wanting visits the consumers whose filters have a subject, some of them perhaps twice, until one visit returns false.
func (k *consumers) wanting(name []byte, visit func(*Consumer) bool) bool {
	return k.byFilter.Match(subject.View(name), func(all []*Consumer) bool {
		for _, c := range all {
			if !visit(c) {
				return false
			}
		}
		return true
	})
}

// listening reports whether some consumer waits for new messages or is about to.
func (k *consumers) listening() bool { return k.idle.Load() > 0 || k.live.Load() > 0 }

// arrived tells consumers that wait of the messages between two committed states.
func (s *Stream) arrived(from, to uint64) {
	k := &s.consumers
	if !k.listening() || from == to {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.announceRetainedLocked(to)
	defer func() { k.told = to }()
	for m := range s.index.messages(from+1, nil) {
		if m.seq > to || k.idle.Load() == 0 {
			return
		}
		k.wanting(s.index.subjects.name(m.subject), func(c *Consumer) bool {
			c.arrivedLocked(m.seq)
			return true
		})
	}
}

// arrivedLocked tells a consumer of a message that it wants.
func (c *Consumer) arrivedLocked(seq uint64) {
	if !c.idle || seq < c.ledger.next {
		return
	}
	if c.dry { // this is the first one for it since it has looked
		c.scanned = max(c.scanned, seq-1)
		c.rest.upto = max(c.rest.upto, seq-1)
	}
	c.readyLocked()
}

// goingLocked is called before a message leaves the stream that consumers may have use for.
func (s *Stream) goingLocked(m message) {
	k := &s.consumers
	k.careful = math.MaxUint64
	for _, c := range k.all {
		c.goingLocked(m)
		k.careful = min(k.careful, c.carefulLocked())
	}
}
