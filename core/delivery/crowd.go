package delivery

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
)

// A subject may have thousands of subscribers, or a queue group thousands of members. Those that are clients of this
// server in the subject's own account form a crowd. An entry has a destination only for the first of them, the
// stand-in, and the destination of any other is built for one message; see crowd_delivery.go. Whatever the rest of this
// package asks about the destinations of an entry has the same answer for all members, unless egress transforms exist.

const (
	// minCrowd is the least number of members. A message to fewer costs so little that their destinations pay off.
	minCrowd = 128
	// crowdMemberSize is the memory for one member, in bytes.
	crowdMemberSize = 16
	// maxSharedCrowdBytes bounds the crowds that a server shares between two sweeps.
	maxSharedCrowdBytes = 8 << 20
)

// crowd is one list of matching subscriptions, split in two. It is immutable, and depends on nothing but that list, so
// the entries of all sources and subjects can share it.
type crowd struct {
	matched []*Subscription
	members []*Subscription // empty if there are too few
	rest    []*Subscription // the stand-in, and those that are no members
}

// mayJoinCrowd reports whether every source reaches the subscription, and under the published subject. That never
// changes.
func (s *Subscription) mayJoinCrowd() bool {
	isLocalClient := s.target.kind == KindClient && s.target.subscriber != nil && s.origin == 0
	return isLocalClient && s.shadowOf == nil && s.except == nil && !s.localFirst
}

func newCrowd(matched []*Subscription, least int) *crowd {
	c := &crowd{matched: slices.Clone(matched), members: make([]*Subscription, 0, len(matched))}
	for _, sub := range matched {
		if sub.mayJoinCrowd() {
			c.members = append(c.members, sub)
		} else {
			c.rest = append(c.rest, sub)
		}
	}
	if len(c.members) < least {
		return &crowd{matched: c.matched}
	}
	c.rest = append(c.rest, c.members[0])
	return c
}

// omitted returns the number of members that have no destination. c may be nil.
func (c *crowd) omitted() int {
	if c == nil {
		return 0
	}
	return len(c.members) - 1
}

// crowdTable has the latest crowds of a server, by the first subscription that was matched. It is safe for concurrent
// use.
type crowdTable struct {
	least   int // replaces minCrowd in tests, unless it is 0
	byFirst sync.Map
	// bytes counts all crowds since the last sweep. Entries may still refer to those that were replaced.
	bytes atomic.Int64
}

func (t *crowdTable) minMembers() int {
	if t.least > 0 {
		return t.least
	}
	return minCrowd
}

// find returns the crowd for a list of subscriptions. If the table has no room to share it, the caller pays for it.
func (t *crowdTable) find(matched []*Subscription) (c *crowd, isShared bool) {
	known, found := t.byFirst.Load(matched[0])
	if found && slices.Equal(known.(*crowd).matched, matched) {
		return known.(*crowd), true
	}
	c = newCrowd(matched, t.minMembers())
	if t.bytes.Load() >= maxSharedCrowdBytes {
		return c, false
	}
	t.bytes.Add(int64(len(matched) * crowdMemberSize))
	t.byFirst.Store(matched[0], c)
	return c, true
}

func (t *crowdTable) clear() {
	t.byFirst.Clear()
	t.bytes.Store(0)
}

// splitPlain is split for plain subscriptions. Only clients are numerous enough that their lists of destinations
// matter, and one that floods needs its own, in order to send runs.
func (eb *entryBuilder) splitPlain(e *matchEntry, subs []*Subscription) ([]*Subscription, *crowd) {
	if len(subs) < eb.from.dispatcher.sweeper.crowds.minMembers() {
		return subs, nil
	}
	if eb.from.kind != KindClient || eb.output.crowds.floods {
		return subs, nil
	}
	return eb.split(e, subs)
}

// splitGroup is split for the members of a queue group. In an entry group, they are not chosen at random.
func (eb *entryBuilder) splitGroup(e *matchEntry, subs []*Subscription) ([]*Subscription, *crowd) {
	if len(subs) < eb.from.dispatcher.sweeper.crowds.minMembers() {
		return subs, nil
	}
	if e.crowdUse.isOutgrown || leafshare.IsEntryGroup(subs[0].queue) {
		return subs, nil
	}
	rest, c := eb.split(e, subs)
	if c != nil {
		e.crowdUse.messagesLeft += len(c.members)
	}
	return rest, c
}

// crowdUse decides when the queue members of an entry get destinations of their own. To build one costs about what it
// saves for one message. So that happens after as many messages as there are members, and costs at most twice what the
// better choice would have.
type crowdUse struct {
	messagesLeft int  // 0 if no queue group of the entry has a crowd
	isOutgrown   bool // the next build of the entry is without them
}

// countCrowdUse counts a message to the entry's queue groups.
func (e *matchEntry) countCrowdUse() {
	if e.crowdUse.messagesLeft == 0 {
		return
	}
	e.crowdUse.messagesLeft--
	if e.crowdUse.messagesLeft == 0 {
		e.crowdUse.isOutgrown = true
		e.policy = noPolicy
	}
}

// split returns the subscriptions that need a destination in e, and the crowd of the others, or nil.
func (eb *entryBuilder) split(e *matchEntry, subs []*Subscription) ([]*Subscription, *crowd) {
	reachesOnlySome := e.share != 0 || IsReaderSubject(e.subject) || mqttcopy.IsInternal(e.subject)
	// Hooks depend on the subscriber, and a message must follow those that still wait for a removed hook.
	differsByMember := eb.batch.egressActive() || !eb.deferrer.queue.isDrained()
	if reachesOnlySome || differsByMember {
		return subs, nil
	}
	c, isShared := eb.from.dispatcher.sweeper.crowds.find(subs)
	if !isShared {
		eb.from.dispatcher.sweeper.schedule() // which makes room
	}
	if len(c.members) == 0 {
		return subs, nil
	}
	if !isShared {
		e.size += len(subs) * crowdMemberSize
	}
	eb.hasCrowds = true
	return c.rest, c
}

// markStandIn makes one of the destinations stand for a crowd, which may be nil.
func (e *matchEntry) markStandIn(destinations []destination, c *crowd) {
	if c == nil {
		return
	}
	i := slices.IndexFunc(destinations, func(d destination) bool { return d.sub == c.members[0] && d.shadow == nil })
	destinations[i].crowd = c
	e.checked = true
}

// leadsTo reports whether d, or a member that it stands for, belongs to a target.
func (d *destination) leadsTo(t *Target) bool {
	if d.crowd == nil {
		return d.sub.target == t
	}
	return slices.ContainsFunc(d.crowd.members, func(sub *Subscription) bool { return sub.target == t })
}

// narrowedTo returns d without the members that belong to other targets. It must lead to t.
func (d *destination) narrowedTo(t *Target) *destination {
	if d.crowd == nil {
		return d
	}
	isOther := func(sub *Subscription) bool { return sub.target != t }
	narrowed := *d
	narrowed.crowd = &crowd{members: slices.DeleteFunc(slices.Clone(d.crowd.members), isOther)}
	return &narrowed
}
