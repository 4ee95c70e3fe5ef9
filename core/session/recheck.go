package session

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/auth"
)

// Recheck authenticates again, in the background, the connections whose identity selects accepts. It closes those
// that fail or now belong to another account, and applies changed permissions to the others. During an outage they
// stay for a grace period, and are checked again.
func (m *Manager) Recheck(selects func(*auth.Identity) bool) {
	m.authChanges.add(selects)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.mu.closed {
		conns, leafs := m.mu.conns.all(), slices.Collect(maps.Keys(m.mu.leafs))
		// A login that has no grant yet will notice the change itself.
		conns = slices.DeleteFunc(conns, func(c *Conn) bool { return c.login.grant.Load() == nil })
		m.selecting.Add(1)
		m.rechecks.Go(func() {
			defer m.selecting.Add(-1)
			m.leases.Renew(selectPermits(conns, selects)...)
			m.leases.Renew(holders(conns, leafs, selects)...)
		})
	}
}

// Recheck is [Manager.Recheck] for one connection, unless its re-check is already under way.
func (c *Conn) Recheck() {
	if g := c.login.grant.Load(); g != nil {
		c.manager.leases.RenewIdle(c.holder(g.identity))
	}
}

// AwaitRechecks waits until the connections of earlier calls of Recheck have gone through the chain once, or ctx ends.
func (m *Manager) AwaitRechecks(ctx context.Context) {
	for m.selecting.Load() > 0 || m.leases.HasDue() {
		if !wait.Sleep(ctx, time.Millisecond) {
			return
		}
	}
}

// CountLogins returns the number of clients and leaf nodes whose identity selects accepts.
func (m *Manager) CountLogins(selects func(*auth.Identity) bool) int {
	return len(holders(m.Conns(), m.Leafs(), selects))
}

// holders returns the clients and leaf nodes whose identity selects accepts.
func holders(conns []*Conn, leafs []Leaf, selects func(*auth.Identity) bool) (selected []lease.Holder) {
	for _, c := range conns {
		if g := c.login.grant.Load(); g != nil && selects(g.identity) {
			selected = append(selected, c.holder(g.identity))
		}
	}
	for _, l := range leafs {
		if id := l.LeasedIdentity(); id != nil && selects(id) {
			selected = append(selected, leafHolder(l, id))
		}
	}
	return selected
}

// holder describes c to the scheduler. An expired lease closes it without an error, so that the client reconnects.
func (c *Conn) holder(id *auth.Identity) lease.Holder {
	return lease.Holder{
		ID: c.ID(), Issuer: id.Driver, User: leaseUser(id),
		Renew: c.login.recheck, Expire: func() { c.Close(AuthUnavailable) },
	}
}

func leafHolder(l Leaf, id *auth.Identity) lease.Holder {
	return lease.Holder{
		ID: l.ID(), Issuer: id.Driver, User: leaseUser(id),
		Renew: l.Recheck, Expire: func() { l.Disconnect(AuthUnavailable) },
	}
}

// leaseUser returns the lease.Holder.User of an identity. Accounts may have users of the same name.
func leaseUser(id *auth.Identity) string {
	return cmp.Or(id.Account, account.Default) + " " + cmp.Or(id.Key, id.User)
}

// recheck repeats the check if the grant was replaced meanwhile, because the replacement may follow older rules. It
// returns the error of an outage.
func (l *login) recheck(check *lease.Check) error {
	if d := l.current().decisions; d != nil && d.followLogin.Load() {
		d.followLogin.Store(false)
		defer l.conn.renewPermits()
	}
	for {
		if superseded, err := l.recheckOnce(check); !superseded {
			return err
		}
	}
}

func (l *login) recheckOnce(check *lease.Check) (superseded bool, err error) {
	c, g := l.conn, l.grant.Load()
	if g == nil || c.IsClosed() {
		return false, nil
	}
	attempt := *g.attempt
	attempt.Before = g.identity
	attempt.Recheck = true
	verdict, err := c.manager.authenticate(check, &attempt, c.EffectiveLogin())
	switch id := verdict.Identity; {
	case c.manager.ctx.Err() != nil: // shutting down
	case outage.Is(err) && verdict.Outcome == auth.Accept:
		return l.regrant(g, id), err
	case outage.Is(err):
		return false, err
	case err != nil:
		c.Errorf("authentication failed: %v", err)
		c.withdrawn.Store(true)
		l.revoke(g, ErrAuthorization, AuthFailure, verdict)
	case verdict.Outcome != auth.Accept || id == nil:
		l.lockOut(g, verdict)
	case cmp.Or(id.Account, account.Default) != g.account.Name():
		c.withdrawn.Store(true)
		c.Close(ClientClosed)
	default:
		return l.regrant(g, id), nil
	}
	return false, nil
}

// lockOut closes a connection whose credentials are no longer accepted.
func (l *login) lockOut(g *grant, verdict auth.Verdict) {
	logf := l.conn.Noticef
	if verdict.Reason == auth.TermsChanged { // routine, and it may affect every client of an account
		logf = l.conn.Debugf
	}
	LogRefusal(verdict, logf)
	l.conn.withdrawn.Store(verdict.Reason != auth.TermsChanged && verdict.Reason != auth.Expired)
	switch {
	case verdict.Reason == auth.UnknownCredentials && g.hasOwnUser():
		l.conn.Close(ClientClosed)
	case verdict.Reason == auth.TermsChanged:
		l.conn.Close(AuthFailure) // without an error, so that the client reconnects
	case verdict.Reason == auth.Revoked:
		l.revoke(g, ErrUserRevoked, CredentialsRevoked, verdict)
	case verdict.Reason == auth.Expired:
		l.revoke(g, ErrUserExpired, AuthExpired, verdict)
	case verdict.Reason == auth.AccountExpired:
		l.revoke(g, ErrAccountExpired, AuthExpired, verdict)
	default:
		l.revoke(g, ErrAuthorization, closeReason(verdict.Reason), verdict)
	}
}

// revoke evicts a connection that logged in with g, and reports the failure.
func (l *login) revoke(g *grant, err *Error, reason Reason, verdict auth.Verdict) {
	if c := l.conn; !c.evicted.Swap(true) {
		l.reportFailure(g.attempt, verdict, reason)
		c.Send(c.codec.EncodeError(err))
		c.Close(reason)
	}
}

// regrant replaces g with a grant for id in the same account, unless another grant has superseded g.
func (l *login) regrant(g *grant, id *auth.Identity) (superseded bool) {
	return l.regrantAs(g, g.attempt, id)
}

// regrantAs is regrant with other credentials.
func (l *login) regrantAs(g *grant, attempt *auth.Attempt, id *auth.Identity) (superseded bool) {
	c := l.conn
	next, err := c.manager.newGrant(attempt, id, g.account, g)
	if err != nil {
		c.Errorf("permissions of the user: %v", err)
		c.withdrawn.Store(true)
		l.revoke(g, ErrAuthorization, AuthFailure, auth.Verdict{})
		return false
	}
	var revoked, kept []*delivery.Subscription
	c.mu.Lock()
	if superseded = l.grant.Load() != g; !superseded && !c.mu.closed {
		revoked, kept = l.replaceGrantLocked(g, next)
	}
	c.mu.Unlock()
	for _, sub := range kept {
		sub.Invalidate()
	}
	for _, sub := range revoked {
		c.subs.revoke(sub, id.User)
	}
	if next.permissions != g.permissions || !sameRequester(g.identity, id) {
		c.renewPermits()
	}
	if id.Limits != g.identity.Limits {
		l.enforceSubscriptionLimit()
	}
	return superseded
}

// replaceGrantLocked publishes next. If the lists have changed, it returns the subscriptions that they forbid and those
// that stay.
func (l *login) replaceGrantLocked(g, next *grant) (revoked, kept []*delivery.Subscription) {
	if next.permissions == g.permissions {
		l.setGrantLocked(next)
		return nil, nil
	}
	if next.decisions != nil { // deliveries take no lock, so either grant must find its permits while it applies
		l.conn.adoptSubscriptionsLocked(next)
		defer next.dropListedPermitsLocked()
	}
	l.setGrantLocked(next)
	return l.conn.subs.reviewLocked(next)
}
