package channel

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/stan.go/pb"

	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
)

// queueName returns the name of the queue group that a request joins, or "".
func queueName(r *pb.SubscriptionRequest) string {
	if r.QGroup != "" && r.DurableName != "" {
		return r.DurableName + ":" + r.QGroup
	}
	return r.QGroup
}

// ActiveDurable returns the subscription that uses the durable of a request, or nil. It ignores queue groups.
func (c *Channel) ActiveDurable(r *pb.SubscriptionRequest) *Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	if g := c.named[keyOf("", r.ClientID, r.DurableName)]; r.QGroup == "" && g != nil && len(g.members) > 0 {
		return g.members[0]
	}
	return nil
}

// Subscribe adds a subscription for a valid request, and calls saved when it is stored or cannot be. The subscription
// gets no messages until Activate. unhealthy is set while its client misses heartbeats. Subscribe and Leave must be
// called one at a time.
func (c *Channel) Subscribe(
	ctx context.Context, r *pb.SubscriptionRequest, ackInbox string, unhealthy *atomic.Bool,
	saved func(*Subscription, error),
) (*Subscription, error) {
	key := keyOf(queueName(r), r.ClientID, r.DurableName)
	c.mu.Lock()
	g, count := c.named[key], c.online+c.offline
	resumed := g != nil && g.departed != nil
	c.mu.Unlock()
	switch {
	case resumed:
	case g != nil && key.queue == "":
		return nil, ErrDuplicateDurable
	case c.limits.MaxSubscriptions > 0 && count >= c.limits.MaxSubscriptions:
		return nil, ErrTooManySubscriptions
	}
	created := g == nil
	if created {
		if err := c.log.Refresh(ctx); err != nil {
			return nil, err
		}
		mark := c.mark() // no newer than the position
		lastSent, err := c.startPosition(ctx, r)
		if err != nil {
			return nil, err
		}
		g = &group{
			id: c.shared.lastGroupID.Add(1), key: key, durable: r.DurableName != "", lastSent: lastSent, due: never,
			mark: mark,
		}
	}
	s := &Subscription{
		channel: c, group: g, clientID: r.ClientID, inbox: []byte(r.Inbox), ackInbox: ackInbox,
		maxInFlight: int(r.MaxInFlight), ackWait: time.Duration(r.AckWaitInSecs) * time.Second, unhealthy: unhealthy,
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if created {
		c.addGroupLocked(g)
	}
	g.members = append(g.members, s)
	c.online++
	if resumed {
		g.handOver(g.departed)
		g.departed = nil
		c.offline--
	}
	c.shared.Registry.Save(g.record(c.name), func(err error) { saved(s, err) })
	return s, nil
}

// startPosition returns the sequence before the first message of a new group, by the log's last known state.
func (c *Channel) startPosition(ctx context.Context, r *pb.SubscriptionRequest) (uint64, error) {
	state := c.log.State()
	next := state.Last + 1
	switch r.StartPosition {
	case pb.StartPosition_LastReceived:
		next = state.Last
	case pb.StartPosition_First:
		next = state.First
	case pb.StartPosition_SequenceStart:
		next = min(r.StartSequence, next)
	case pb.StartPosition_TimeDeltaStart:
		if r.StartTimeDelta < 0 {
			break
		}
		found, err := c.log.Seek(ctx, timebase.Of(c.shared.Clock).Wall().Add(-time.Duration(r.StartTimeDelta)))
		if err != nil {
			return 0, err
		}
		if found != 0 {
			next = found
		}
	}
	return max(next, state.First, 1) - 1, nil
}

func (c *Channel) addGroupLocked(g *group) {
	c.groups = append(c.groups, g)
	if g.key != (groupKey{}) {
		c.named[g.key] = g
	}
}

// Activate begins the deliveries to a subscription, unless it has left. confirm runs just before, under the channel's
// lock, so the subscription competes for every message that its client publishes after the confirmation.
func (s *Subscription) Activate(confirm func()) {
	c, g := s.channel, s.group
	c.mu.Lock()
	confirm()
	if s.ready = slices.Contains(g.members, s); s.ready && g.pending.live > 0 {
		g.due = dueAtOnce
	}
	c.mu.Unlock()
	c.Wake()
}

// Leave removes an active subscription. A durable group that loses its last member goes offline, or with unsubscribe
// is deleted. saved may be nil; it is called when the change is stored or cannot be.
func (s *Subscription) Leave(unsubscribe bool, saved func(error)) {
	c, g := s.channel, s.group
	c.mu.Lock()
	if c.leaveLocked(s, unsubscribe) {
		c.shared.Registry.Save(g.record(c.name), saved)
	} else {
		c.shared.Registry.Remove(&registry.Group{ID: g.id}, saved)
	}
	c.mu.Unlock()
	c.Wake()
}

// leaveLocked removes a member, and reports whether its group still exists.
func (c *Channel) leaveLocked(s *Subscription, unsubscribe bool) bool {
	g := s.group
	s.ready = false
	g.members = slices.DeleteFunc(g.members, func(m *Subscription) bool { return m == s })
	c.online--
	c.lastActivity = c.shared.Clock.Now()
	switch {
	case len(g.members) > 0:
		g.handOver(s)
	case g.durable && !unsubscribe:
		g.departed = s
		c.offline++
	default:
		c.groups = slices.DeleteFunc(c.groups, func(other *group) bool { return other == g })
		delete(c.named, g.key)
		return false
	}
	return true
}

// Find returns the active subscription with a delivery inbox, or nil. It prefers one of the given client.
func (c *Channel) Find(inbox, clientID string) (found *Subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, g := range c.groups {
		for _, s := range g.members {
			if string(s.inbox) == inbox && (found == nil || s.clientID == clientID) {
				found = s
			}
		}
	}
	return found
}

// Ack acknowledges a message that any member of the subscription's group holds. If it reports true, the channel must
// be woken soon.
func (s *Subscription) Ack(seq uint64) (wake bool) {
	c, g := s.channel, s.group
	c.mu.Lock()
	if p := g.pending.find(seq); p != nil {
		wake = !g.changed || p.holder.stalled()
		g.pending.remove(p)
		g.changed = true
	}
	c.mu.Unlock()
	return wake
}
