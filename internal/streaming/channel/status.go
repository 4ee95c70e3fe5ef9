package channel

import (
	"slices"
	"time"
)

// SubscriptionStatus describes a subscription, in the JSON form of the monitoring endpoints.
type SubscriptionStatus struct {
	ClientID     string `json:"client_id"`
	Inbox        string `json:"inbox"`
	AckInbox     string `json:"ack_inbox"`
	DurableName  string `json:"durable_name,omitempty"`
	QueueName    string `json:"queue_name,omitempty"`
	IsDurable    bool   `json:"is_durable"`
	IsOffline    bool   `json:"is_offline"`
	MaxInFlight  int    `json:"max_inflight"`
	AckWait      int    `json:"ack_wait"` // seconds
	LastSent     uint64 `json:"last_sent"`
	PendingCount int    `json:"pending_count"`
	IsStalled    bool   `json:"is_stalled"`
}

// Count returns the number of subscriptions, including offline ones.
func (c *Channel) Count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.online + c.offline
}

// Subscriptions lists the active subscriptions outside queue groups, the offline ones, and then likewise those of
// queue groups.
func (c *Channel) Subscriptions() []SubscriptionStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	var lists [4][]SubscriptionStatus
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
func (s *Subscription) Status() SubscriptionStatus {
	s.channel.mu.Lock()
	defer s.channel.mu.Unlock()
	return s.statusLocked()
}

func (s *Subscription) statusLocked() SubscriptionStatus {
	g := s.group
	return SubscriptionStatus{
		ClientID: s.clientID, Inbox: string(s.inbox), AckInbox: s.ackInbox, DurableName: g.key.durableName,
		QueueName: g.key.queue, IsDurable: g.durable, IsOffline: g.departed == s, MaxInFlight: s.maxInFlight,
		AckWait: int(s.ackWait / time.Second), LastSent: g.lastSent, PendingCount: s.pending, IsStalled: s.stalled(),
	}
}
