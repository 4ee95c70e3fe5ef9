package channel

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streaming/store"
)

// never is the deadline of a group without one.
const never = math.MaxInt64

// groupKey identifies a queue group by its name, and a durable by its client and name. It is zero for other groups.
type groupKey struct{ queue, clientID, durableName string }

func keyOf(queue, clientID, durableName string) groupKey {
	if queue != "" || durableName == "" {
		return groupKey{queue: queue}
	}
	return groupKey{clientID: clientID, durableName: durableName}
}

// group is a position in the channel and the subscriptions that share it. The channel's lock guards it.
type group struct {
	id      uint64
	key     groupKey
	durable bool

	members  []*Subscription
	departed *Subscription // the last member of an offline group, which holds all pending messages
	lastSent uint64
	pending  pendingSet
	due      int64 // no pending message has an earlier deadline
	changed  bool  // since it was saved

	mark store.Mark // of a replaceable log, when the group was last served; belongs to the channel's goroutine
}

// Subscription is one client's membership in a group.
type Subscription struct {
	channel     *Channel
	group       *group
	clientID    string
	inbox       []byte
	ackInbox    string
	maxInFlight int
	ackWait     time.Duration
	unhealthy   *atomic.Bool // its client misses heartbeats

	// The channel's lock guards these.
	ready   bool // it has its response, and has not left
	pending int
	lost    int // of those pending
}

// Channel returns the subscription's channel.
func (s *Subscription) Channel() *Channel { return s.channel }

// ClientID returns the subscription's owner.
func (s *Subscription) ClientID() string { return s.clientID }

// AckInbox returns the subject on which the subscription acknowledges.
func (s *Subscription) AckInbox() string { return s.ackInbox }

func (s *Subscription) stalled() bool { return s.inFlight() >= s.maxInFlight }

func (s *Subscription) inFlight() int { return s.pending - s.lost }

// room returns how many new messages the group accepts.
func (g *group) room() (n int) {
	for _, m := range g.members {
		if m.ready {
			n = min(n+min(max(m.maxInFlight-m.inFlight(), 0), maxPageMessages), maxPageMessages)
		}
	}
	return n
}

// choose returns the member for the next message: the healthy one with the fewest pending messages, or else the first.
// A stalled member is chosen only if forced, and only if there is no other.
func (g *group) choose(forced bool) *Subscription {
	var best, fallback *Subscription
	for _, m := range g.members {
		switch {
		case !m.ready:
		case !m.stalled() && !m.unhealthy.Load():
			if best == nil || m.inFlight() < best.inFlight() {
				best = m
			}
		case fallback == nil && (forced || !m.stalled()):
			fallback = m
		}
	}
	chosen := cmp.Or(best, fallback)
	if len(g.members) > 1 && chosen == g.members[0] { // take turns among equals
		g.members[copy(g.members, g.members[1:])] = chosen
	}
	return chosen
}

// holders returns the subscriptions that are stored and counted for the group.
func (g *group) holders() []*Subscription {
	if g.departed != nil {
		return []*Subscription{g.departed}
	}
	return g.members
}

// handOver spreads the pending messages of a subscription that has left over the members, for immediate redelivery.
func (g *group) handOver(from *Subscription) {
	next := 0
	for p := range g.pending.all {
		if p.holder == from {
			p.moveTo(g.members[next%len(g.members)])
			p.deadline, g.due = dueAtOnce, dueAtOnce
			next++
		}
	}
}

// record returns the stored form of a group, and notes that it is being saved.
func (g *group) record(channel string) *registry.Group {
	g.changed = false
	holders := g.holders()
	r := &registry.Group{
		ID: g.id, Channel: channel, DurableName: g.key.durableName, Queue: g.key.queue, Durable: g.durable,
		Offline: g.departed != nil, LastSent: g.lastSent, Members: make([]registry.Member, len(holders)),
	}
	members := make(map[*Subscription]*registry.Member, len(holders))
	for i, s := range holders {
		r.Members[i] = registry.Member{
			ClientID: s.clientID, Inbox: string(s.inbox), AckInbox: s.ackInbox, MaxInFlight: uint64(s.maxInFlight),
			AckWait: uint64(s.ackWait / time.Second), Pending: make([]uint64, 0, s.pending),
		}
		members[s] = &r.Members[i]
	}
	for p := range g.pending.all {
		m := &r.Members[0]
		if len(holders) > 1 {
			m = members[p.holder]
		}
		m.Pending = append(m.Pending, p.seq)
	}
	return r
}

// Restore adds a stored group before Start, and returns its active subscriptions. health returns the flag of a
// registered client, or nil; the members of other clients are closed.
func (c *Channel) Restore(r *registry.Group, health func(clientID string) *atomic.Bool) []*Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(r.Members) == 0 {
		return nil
	}
	g := &group{
		id: r.ID, key: keyOf(r.Queue, r.Members[0].ClientID, r.DurableName), durable: r.Durable, lastSent: r.LastSent,
		due: dueAtOnce, mark: store.Mark{Time: r.Saved},
	}
	var entries []pending
	for _, m := range r.Members {
		s := &Subscription{
			channel: c, group: g, clientID: m.ClientID, inbox: []byte(m.Inbox), ackInbox: m.AckInbox, ready: true,
			maxInFlight: int(m.MaxInFlight), ackWait: time.Duration(m.AckWait) * time.Second,
			unhealthy: health(m.ClientID),
		}
		g.members = append(g.members, s)
		for _, seq := range m.Pending {
			entries = append(entries, pending{seq: seq, deadline: dueRecovered, holder: s})
			g.lastSent = max(g.lastSent, seq)
		}
	}
	slices.SortFunc(entries, func(a, b pending) int { return cmp.Compare(a.seq, b.seq) })
	for _, p := range slices.CompactFunc(entries, func(a, b pending) bool { return a.seq == b.seq }) {
		g.pending.add(p)
	}
	c.addGroupLocked(g)
	c.online += len(g.members)
	for _, s := range slices.Clone(g.members) {
		if r.Offline || s.unhealthy == nil {
			if !c.leaveLocked(s, false) {
				c.dropped = append(c.dropped, g.id)
			}
			g.changed = !r.Offline
		}
	}
	return slices.Clone(g.members)
}

// ReserveGroupID keeps new groups from using an ID that is stored. It must not be called concurrently.
func (s *Shared) ReserveGroupID(id uint64) { s.lastGroupID.Store(max(s.lastGroupID.Load(), id)) }

// saveChangedLocked begins to save the groups whose position has changed.
func (c *Channel) saveChangedLocked() {
	for _, id := range c.dropped {
		c.shared.Registry.Delete(&registry.Group{ID: id})
	}
	c.dropped = nil
	for _, g := range c.groups {
		if g.changed {
			c.shared.Registry.Put(g.record(c.name))
		}
	}
}
