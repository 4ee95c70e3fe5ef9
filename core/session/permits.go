package session

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
)

// addPermit remembers a yes, and forgets old ones if there are too many.
func (c *Conn) addPermit(d *decisions, k decision.Key, answer *decision.Answer) *decision.Permit {
	leases := c.manager.leases
	c.mu.Lock()
	evicted := d.Evict(answer.MaxAnswers, c.subs.keysLocked)
	p := d.Allow(k, answer, leases.NewID())
	c.mu.Unlock()
	for _, old := range evicted {
		d.matchesStale.Store(true)
		leases.End(old.LeaseID)
	}
	return p
}

func (s *subscriptions) keysLocked() map[decision.Key]bool {
	keys := make(map[decision.Key]bool, len(s.byID))
	for _, sub := range s.byID {
		keys[keyOf(sub)] = true
	}
	return keys
}

func keyOf(sub *delivery.Subscription) decision.Key { return subscribeKey(sub.Subject(), sub.Queue()) }

// sameRequester reports whether two identities of a connection look the same to an authorizer.
func sameRequester(a, b *auth.Identity) bool { return a.User == b.User && slices.Equal(a.Tags, b.Tags) }

// selectPermits returns the permits that a re-check concerns. If it concerns a login, all its permits follow that
// instead, because the login's new lists and tags determine the questions.
func selectPermits(conns []*Conn, selects func(*auth.Identity) bool) (selected []lease.Holder) {
	for _, c := range conns {
		g := c.login.current()
		if g.decisions == nil {
			continue
		}
		if selects(g.identity) {
			g.decisions.followLogin.Store(true)
			continue
		}
		scratch := *g.identity
		for _, p := range g.decisions.Permits() {
			if p.Answer.Load().IsSelected(&scratch, selects) {
				selected = append(selected, c.permitHolder(g, p))
			}
		}
	}
	return selected
}

// renewPermits makes all permits of the connection due.
func (c *Conn) renewPermits() {
	g := c.login.current()
	if g.decisions == nil || c.IsClosed() {
		return
	}
	var due []lease.Holder
	for _, p := range g.decisions.Permits() {
		due = append(due, c.permitHolder(g, p))
	}
	c.manager.leases.Renew(due...)
}

// endPermitLeases stops the renewals for a login that is over.
func (c *Conn) endPermitLeases() {
	if d := c.login.current().decisions; d != nil {
		for _, p := range d.Permits() {
			c.manager.leases.End(p.LeaseID)
		}
	}
}

// permitHolder describes a permit to the scheduler.
func (c *Conn) permitHolder(g *grant, p *decision.Permit) lease.Holder {
	h := c.holder(g.identity)
	h.ID = p.LeaseID
	h.Subject = c.leaseSubject(p.Key)
	h.Issuer = decision.Backend(p.Answer.Load().By)
	h.Renew = func(check *lease.Check) error { return c.renewPermit(check, g.decisions, p) }
	h.Expire = func() { c.expirePermit(g.decisions, p) }
	return h
}

// renewPermit repeats a question, and applies the answer. It returns the error of an outage.
func (c *Conn) renewPermit(check *lease.Check, d *decisions, p *decision.Permit) error {
	m := c.manager
	began, g := m.authChanges.latest(), c.login.current()
	if c.IsClosed() || g.decisions != d || !d.Has(p) {
		return nil
	}
	before := p.Answer.Load()
	answer, err := c.askChain(check.Context(m.ctx), g, p.Key, decision.Question{Lookups: before.Lookups})
	switch {
	case m.ctx.Err() != nil: // shutting down
	case outage.Is(err):
		return err
	case err != nil:
		c.Errorf("The permission to %s %.256q cannot be renewed: %v", p.Action, p.Subject, err)
		c.expirePermit(d, p)
	case !sameRequester(g.identity, c.login.current().identity): // the new grant has started another renewal
	case !answer.Allowed:
		c.login.review() // a reload may be about to move the subject to the account's default allow list
		c.revokePermit(d, p)
	default:
		replaced := p.Answer.Swap(answer)
		// Re-checks during the question have selected the permit by its earlier entries and look-ups.
		mayHaveMissed := answer.Lookups != replaced.Lookups || !slices.Equal(answer.Entries, replaced.Entries)
		if mayHaveMissed && answer.IsSelected(new(*g.identity), began.laterOneSelects) {
			m.leases.Renew(c.permitHolder(g, p))
		}
	}
	return nil
}

// revokePermit forgets a yes, and ends the subscriptions that have rested on it.
func (c *Conn) revokePermit(d *decisions, p *decision.Permit) {
	var revoked []*delivery.Subscription
	c.mu.Lock()
	d.Remove(p)
	d.matchesStale.Store(true)
	g := c.login.current()
	if !c.mu.closed && !g.allows(p.Key) {
		revoked = c.subs.withKeyLocked(p.Key)
	}
	for _, sub := range revoked {
		delete(c.subs.byID, string(sub.Key()))
	}
	c.mu.Unlock()
	for _, sub := range revoked {
		c.subs.revoke(sub, g.identity.User)
	}
}

// expirePermit ends a yes that could not be renewed. A violation would end a subscription for good, so a connection
// that needs the permit for one is closed instead. Its client subscribes again when it reconnects.
func (c *Conn) expirePermit(d *decisions, p *decision.Permit) {
	c.mu.Lock()
	isNeeded := d.Has(p) && (p.Pinned.Load() || len(c.subs.withKeyLocked(p.Key)) > 0)
	if !isNeeded { // otherwise an MQTT session could still discard its messages as forbidden
		d.Remove(p)
		d.matchesStale.Store(true)
	}
	c.mu.Unlock()
	if isNeeded {
		c.Close(AuthUnavailable)
	}
}

func (s *subscriptions) withKeyLocked(k decision.Key) (found []*delivery.Subscription) {
	if k.Action != auth.Subscribe {
		return nil
	}
	for _, sub := range s.byID {
		if keyOf(sub) == k {
			found = append(found, sub)
		}
	}
	return found
}

// adoptSubscriptionsLocked prepares for new lists. A subscription that moves from allow to authorize gets a permit,
// with which it stays until the chain has answered. The caller must renew the permits.
func (c *Conn) adoptSubscriptionsLocked(next *grant) {
	for k := range c.subs.keysLocked() {
		if ListedState(next.permissions, k) == decision.Undecided && next.decisions.Permit(k) == nil {
			next.decisions.Allow(k, &decision.Answer{Allowed: true}, c.manager.leases.NewID())
		}
	}
}

// dropListedPermitsLocked forgets the permits for operations that new lists allow or deny themselves.
func (g *grant) dropListedPermitsLocked() {
	for _, p := range g.decisions.Permits() {
		if ListedState(g.permissions, p.Key) != decision.Undecided {
			g.decisions.Remove(p)
		}
	}
}
