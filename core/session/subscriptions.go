package session

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/clientevent"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/core/subject"
)

// subscriptions is the subscriptions of one connection.
type subscriptions struct {
	conn *Conn
	// byID is guarded by Conn.mu. It does not change once the connection is closed.
	byID  map[string]*delivery.Subscription
	limit atomic.Int64 // negative for none
	// anyMissing is set while the manager's missingLog has the connection.
	anyMissing atomic.Bool
}

// Subscribe adds a subscription, or returns the error to report. queue may be empty. id is the framer's key and
// identifies the subscription; if it is in use, the existing subscription stays. It may wait for an authorizer, and
// returns ErrAuthUnavailable if the connection closes meanwhile.
func (c *Conn) Subscribe(name, queue string, id []byte) *Error {
	if c.login.pending.Load() {
		return ErrAuthorization
	}
	c.active = true
	sub := delivery.NewSubscription(&c.target, c.source().Account(),
		delivery.SubscriptionConfig{Subject: name, Queue: queue, Key: id})
	for {
		g := c.login.current()
		state := c.stateOf(g, keyOf(sub))
		if state == decision.Undecided {
			open := c.awaitDecision(keyOf(sub))
			if !open {
				return ErrAuthUnavailable
			}
			continue
		}
		if err := c.subs.authorize(sub, g.permissions, state); err != nil {
			return err
		}
		c.source().Sync()
		if retry, err := c.subs.add(sub, g); !retry {
			if err == ErrMaxSubscriptions {
				c.Errorf("%s", err)
			}
			if err == nil {
				c.manager.missing.remove(c, keyOf(sub))
			}
			return err
		}
	}
}

// Unsubscribe removes a subscription once it has received limit messages in total, which may be at once.
// Unless await is nil, other connections still hold messages for the subscription, and await waits for those.
func (c *Conn) Unsubscribe(id []byte, limit int64) (await func()) {
	c.active = true
	c.source().Sync()
	c.mu.Lock()
	sub := c.subs.byID[string(id)]
	c.mu.Unlock()
	switch {
	case sub == nil:
	case limit > sub.Delivered():
		c.Debugf("Deferring actual UNSUB(%s): %d max, %d received", id, limit, sub.Delivered())
		sub.SetLimit(limit)
	default:
		c.subs.remove(sub)
		if sub.HasUnwritten() {
			return func() { c.manager.config.Dispatcher.AwaitWritten(sub) }
		}
	}
	return nil
}

// Subscriptions returns the current subscriptions, or the last ones of a closed connection. Any goroutine may call it.
func (c *Conn) Subscriptions() []*delivery.Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.subs.byID))
}

// authorize checks the permissions and the token limit, and sets up the delivery filters.
func (s *subscriptions) authorize(
	sub *delivery.Subscription, permissions *account.Permissions, state decision.State,
) *Error {
	c, name, queue := s.conn, sub.Subject(), sub.Queue()
	allowed := account.MayQueue(queue) && !leafshare.IsEntryGroup(queue) && state == decision.Allowed
	switch maxTokens := c.manager.settings.Load().MaxSubscriptionTokens; {
	case state == decision.Unavailable:
		return violation(CodeAuthUnavailable, "Subscription to %q: %v", name, ErrUndecided)
	case !allowed && queue == "":
		c.Errorf("Subscription Violation - Subject %q, SID %s", name, sub.Key())
		c.denySubscription(sub)
		return violation(CodeSubscribeDenied, "Subscription to %q", name)
	case !allowed:
		c.Errorf("Subscription Violation - Subject %q, Queue: %q, SID %s", name, queue, sub.Key())
		c.denySubscription(sub)
		return violation(CodeSubscribeDenied, "Subscription to %q using queue %q", name, queue)
	case maxTokens > 0 && subject.TokenCount(name) > maxTokens:
		c.Errorf("Subscription Violation - Subject %q, SID %s: too many tokens", name, sub.Key())
		return violation(CodeSubscribeDenied, "Subscription to %q, too many tokens", name)
	}
	sub.SetFiltered(permissions != nil && needsDeliveryFilter(permissions, name, queue))
	return nil
}

// add activates sub, unless the grant g that authorized it has been replaced. The limit is checked before the ID, so
// that a repeated subscription at the limit fails too.
func (s *subscriptions) add(sub *delivery.Subscription, g *grant) (retry bool, err *Error) {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	switch limit := s.limit.Load(); {
	case c.mu.closed, c.writeFailed.Load():
		return false, nil
	case c.login.current() != g:
		return true, nil
	case g.decisions != nil && !g.allows(keyOf(sub)): // its permit has just been revoked
		return true, nil
	case limit >= 0 && int64(len(s.byID)) >= limit:
		return false, ErrMaxSubscriptions
	case s.byID[string(sub.Key())] != nil:
		return false, nil
	case subject.HasSeparator([]byte(sub.Queue())), sub.Insert() != nil:
		return false, ErrInvalidSubject
	}
	if s.byID == nil {
		s.byID = make(map[string]*delivery.Subscription)
	}
	s.byID[subject.View(sub.Key())] = sub // a subscription never changes its key
	c.reportSubscriptionLocked(clientevent.Subscribe, sub)
	return false, nil
}

// remove ends one subscription. Any goroutine may call it.
func (s *subscriptions) remove(sub *delivery.Subscription) {
	c := s.conn
	c.mu.Lock()
	present := !c.mu.closed && s.byID[string(sub.Key())] == sub
	if present {
		delete(s.byID, string(sub.Key()))
		c.reportSubscriptionLocked(clientevent.Unsubscribe, sub)
	}
	c.mu.Unlock()
	if present {
		sub.Remove()
		if c.target.Logged() {
			c.codec.LogUnsubscribe(sub)
		}
	}
}

// clear ends all subscriptions, before another login.
func (s *subscriptions) clear() {
	var subs map[string]*delivery.Subscription
	s.conn.mu.Lock()
	if !s.conn.mu.closed {
		subs, s.byID = s.byID, nil
	}
	s.conn.mu.Unlock()
	delivery.RemoveAll(subs)
	s.conn.manager.missing.forget(s.conn)
}

// reviewLocked applies new permissions, and returns the subscriptions that they forbid and those that stay.
func (s *subscriptions) reviewLocked(g *grant) (revoked, kept []*delivery.Subscription) {
	permissions := g.permissions
	for id, sub := range s.byID {
		name, queue := sub.Subject(), sub.Queue()
		if !g.allows(keyOf(sub)) {
			delete(s.byID, id)
			s.conn.reportSubscriptionLocked(clientevent.Unsubscribe, sub)
			revoked = append(revoked, sub)
			continue
		}
		sub.SetFiltered(needsDeliveryFilter(permissions, name, queue))
		kept = append(kept, sub)
	}
	return revoked, kept
}

// revoke removes a subscription that the user may no longer have, and informs the client.
func (s *subscriptions) revoke(sub *delivery.Subscription, user string) {
	label := fmt.Sprintf("%q (sid %q)", sub.Subject(), sub.Key())
	if sub.Queue() != "" {
		label = fmt.Sprintf("%q using queue %q (sid %q)", sub.Subject(), sub.Queue(), sub.Key())
	}
	sub.Remove()
	s.conn.manager.missing.add(s.conn, sub)
	s.conn.Noticef("Removed sub %s for User %q - not authorized", label, user)
	s.conn.Send(s.conn.codec.EncodeError(violation(CodeSubscribeDenied, "Subscription to %s", label)))
}

// updateShadows applies the changed imports of accounts.
func (s *subscriptions) updateShadows(accounts map[*delivery.Account]bool) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if s.conn.mu.closed {
		return
	}
	for _, sub := range s.byID {
		if accounts[sub.Account()] {
			sub.UpdateShadows()
		}
	}
}
