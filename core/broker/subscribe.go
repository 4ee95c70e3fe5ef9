package broker

import (
	"fmt"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/subject"
)

// subscribe handles SUB (client protocol, SUB processing order).
func (c *Client) subscribe(op *protocol.Op) {
	sub := &Subscription{
		target: &c.target, space: c.source.space, weight: 1,
		subject: string(op.Subject), queue: string(op.Queue), key: append([]byte(nil), op.SID...),
	}
	result := stale
	for result == stale {
		s := c.session.Load()
		if !c.maySubscribe(sub) {
			return
		}
		result = c.add(sub, s)
	}
	switch result {
	case subscribed, duplicate:
		if c.options.Verbose {
			c.tell(protocol.OKLine)
		}
	case tooMany:
		c.errorf("%s", errSubscriptions)
		c.deny(errSubscriptions)
	case invalid:
		c.deny(errInvalidSubject)
	}
}

// maySubscribe checks permissions and the number of subject tokens.
func (c *Client) maySubscribe(sub *Subscription) bool {
	rules := c.may().permissions
	if !account.MayQueue(sub.queue) || rules != nil && !rules.CanSubscribe(sub.subject, sub.queue) {
		c.denySubscription(sub)
		return false
	}
	if most := c.broker.options.MaxSubscriptionTokens; most > 0 && subject.TokenCount(sub.subject) > most {
		c.errorf("Subscription Violation - Subject %q, SID %s: too many tokens", sub.subject, sub.key)
		c.deny(fmt.Sprintf("Permissions Violation for Subscription to %q, too many tokens", sub.subject))
		return false
	}
	sub.filtered.Store(rules != nil && rules.NeedsDeliveryFilter(sub.subject, sub.queue))
	if rules.EnablesStreamFilter(sub.subject, sub.queue) {
		c.filtersStreams.Store(true)
	}
	return true
}

func (c *Client) denySubscription(sub *Subscription) {
	if sub.queue == "" {
		c.errorf("Subscription Violation - Subject %q, SID %s", sub.subject, sub.key)
		c.deny(fmt.Sprintf("Permissions Violation for Subscription to %q", sub.subject))
		return
	}
	c.errorf("Subscription Violation - Subject %q, Queue: %q, SID %s", sub.subject, sub.queue, sub.key)
	c.deny(fmt.Sprintf("Permissions Violation for Subscription to %q using queue %q", sub.subject, sub.queue))
}

// subResult is what became of a SUB.
type subResult uint8

const (
	subscribed subResult = iota
	duplicate            // the sid is in use: the first subscription stays
	tooMany
	invalid
	gone  // the connection is closed
	stale // what the client may do has changed meanwhile
)

// add makes sub effective, which session s was asked about. The limit is looked at
// before the duplicate, so that a repeated SUB at the limit fails too.
func (c *Client) add(sub *Subscription, s *session) subResult {
	c.source.endRun()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.mu.closed:
		return gone
	case c.session.Load() != s:
		return stale
	case c.fullLocked():
		return tooMany
	case c.mu.subs[string(sub.key)] != nil:
		return duplicate
	}
	if err := sub.space.interest.Insert(sub); err != nil {
		return invalid
	}
	if c.mu.subs == nil {
		c.mu.subs = make(map[string]*Subscription)
	}
	c.mu.subs[string(sub.key)] = sub
	sub.cast()
	return subscribed
}

// unsubscribe handles UNSUB: at once, or after a number of messages counted
// from the subscription's creation.
func (c *Client) unsubscribe(op *protocol.Op) {
	c.source.settle()
	c.mu.Lock()
	sub := c.mu.subs[string(op.SID)]
	c.mu.Unlock()
	if sub != nil {
		if most := int64(op.Max); most > sub.delivered.Load() {
			c.debugf("Deferring actual UNSUB(%s): %d max, %d received", sub.key, most, sub.delivered.Load())
			sub.limit.Store(most)
			sub.space.interest.InvalidateSubject(sub.subject)
		} else {
			c.broker.expire(sub)
		}
	}
	if c.options.Verbose {
		c.tell(protocol.OKLine)
	}
}

// expire ends one subscription of a client. Any goroutine.
func (b *Broker) expire(sub *Subscription) {
	c := sub.target.client
	c.mu.Lock()
	mine := c.mu.subs[string(sub.key)] == sub
	if mine {
		delete(c.mu.subs, string(sub.key))
	}
	c.mu.Unlock()
	if mine {
		sub.withdraw()
		if c.target.traced.Load() {
			c.tracef("<-> [DELSUB %s]", sub.key)
		}
	}
}

// withdraw takes all subscriptions of a connection out at once.
func (b *Broker) withdraw(subs map[string]*Subscription) {
	if len(subs) == 0 {
		return
	}
	batches := make(map[*space][]*Subscription, 1)
	for _, sub := range subs {
		sub.closed.Store(true)
		batches[sub.space] = append(batches[sub.space], sub)
		sub.disband()
	}
	for sp, batch := range batches {
		sp.interest.RemoveBatch(batch)
	}
}

// dropSubscriptions ends all subscriptions, before another CONNECT.
func (c *Client) dropSubscriptions() {
	c.mu.Lock()
	subs := c.mu.subs
	c.mu.subs = nil
	c.filtersStreams.Store(false)
	c.mu.Unlock()
	c.broker.withdraw(subs)
}

// Subscriptions is how many subscriptions the client has.
func (c *Client) Subscriptions() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.subs)
}
