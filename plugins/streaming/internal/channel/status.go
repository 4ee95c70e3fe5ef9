package channel

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streaming/monitoring"
)

// Count returns the number of subscriptions, including offline ones.
func (c *Channel) Count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.online + c.offline
}

// Subscriptions lists the active subscriptions outside queue groups, the offline ones, and then likewise those of
// queue groups.
func (c *Channel) Subscriptions() []monitoring.SubscriptionStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	var lists [4][]monitoring.SubscriptionStatus
	for _, g := range c.groups {
		list := 0
		if g.key.queue != "" {
			list += 2
		}
		if g.departed != nil {
			list++
		}
		for _, s := range g.holders() {
			lists[list] = append(lists[list], s.statusLocked())
		}
	}
	return slices.Concat(lists[:]...)
}

// Status describes the subscription.
func (s *Subscription) Status() monitoring.SubscriptionStatus {
	s.channel.mu.Lock()
	defer s.channel.mu.Unlock()
	return s.statusLocked()
}

func (s *Subscription) statusLocked() monitoring.SubscriptionStatus {
	g := s.group
	return monitoring.SubscriptionStatus{
		ClientID: s.clientID, Inbox: string(s.inbox), AckInbox: s.ackInbox, DurableName: g.key.durableName,
		QueueName: g.key.queue, IsDurable: g.durable, IsOffline: g.departed == s, MaxInFlight: s.maxInFlight,
		AckWait: int(s.ackWait / time.Second), LastSent: g.lastSent, PendingCount: s.pending, IsStalled: s.stalled(),
	}
}
