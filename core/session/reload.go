package session

import (
	"math/rand/v2"
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/sdk/auth"
)

// Reload applies new settings, and the current account definitions, to open connections. It closes those above the
// limits, those whose proxy is no longer trusted, and those that have subscribed without a login that is now required.
// It returns the accounts whose imports changed.
func (m *Manager) Reload(s Settings) (relinked map[*delivery.Account]bool) {
	m.setSettings(s)
	m.authChanges.add(nil)
	conns := m.Conns()
	relinked = m.refreshAccounts(conns)
	for _, c := range conns {
		c.target.SetLogged(m.traces(c.Account()))
		c.login.review()
		c.login.enforceSubscriptionLimit()
	}
	m.enforceAccountLimits(conns)
	m.enforceServerLimit(conns, max(s.MaxConnections, 0))
	return relinked
}

// UpdateAccounts applies the changed imports, mappings, limits and default permissions of accounts to their open
// connections. It returns the accounts whose imports changed.
func (m *Manager) UpdateAccounts(changed []*account.Account) (relinked map[*delivery.Account]bool) {
	active := make(map[*account.Account]bool, len(changed))
	for _, a := range changed {
		if m.config.Dispatcher.ActiveAccount(a.Name()) != nil {
			active[a] = true
		}
	}
	if len(active) == 0 {
		return nil // later logins see the new definitions
	}
	m.authChanges.add(nil)
	conns := m.Conns()
	relinked = m.refreshAccounts(conns)
	conns = slices.DeleteFunc(conns, func(c *Conn) bool { return !active[c.login.current().account] })
	for _, c := range conns {
		c.login.review()
		c.login.refreshLimits()
		c.login.enforceSubscriptionLimit() // it may have applied the new limit already
	}
	m.enforceAccountLimits(conns)
	return relinked
}

// RemoveAccounts closes the connections of accounts that are no longer defined, without an error to the clients.
func (m *Manager) RemoveAccounts(removed []*account.Account) {
	if len(removed) == 0 {
		return
	}
	gone, names := make(map[*account.Account]bool, len(removed)), make(map[string]bool, len(removed))
	for _, a := range removed {
		gone[a], names[a.Name()] = true, true
	}
	m.authChanges.add(func(id *auth.Identity) bool { return names[id.Account] })
	m.config.Dispatcher.RemoveAccounts(removed)
	m.reviewLeafs()
	for _, c := range m.Conns() {
		if g := c.login.grant.Load(); g != nil && gone[g.account] {
			c.withdrawn.Store(true)
			c.Close(ClientClosed)
		}
	}
}

// UsesAccount reports whether an account has connections or subscribers.
func (m *Manager) UsesAccount(name string) bool {
	a := m.config.Dispatcher.ActiveAccount(name)
	return a != nil && (a.Connections() > 0 || m.LeafCount(name) > 0 || a.HasSubscribers())
}

func (m *Manager) refreshAccounts(conns []*Conn) map[*delivery.Account]bool {
	relinked := m.config.Dispatcher.RefreshAccounts()
	if len(relinked) > 0 {
		for _, c := range conns {
			c.subs.updateShadows(relinked)
		}
	}
	m.reviewLeafs()
	return relinked
}

// review checks a connection against the current trusted proxies and its account's default permissions.
func (l *login) review() {
	switch g := l.grant.Load(); {
	case g == nil:
		l.requireLate()
	case !l.conn.manager.settings.Load().TrustedProxies.Trusts(g.attempt.Proxy):
		l.conn.withdrawn.Store(true)
		l.revoke(g, ErrAuthorization, ProxyNotTrusted, auth.Verdict{})
	case !g.hasCurrentRules():
		l.regrant(g, g.identity)
	}
}

// requireLate handles a connection that has not logged in, after a reload may have turned logins on. A client can
// publish and subscribe without CONNECT while they are off. It is closed if it has subscribed. Otherwise it is treated
// like a new connection, since its CONNECT may be on the way.
func (l *login) requireLate() {
	c := l.conn
	if !c.AuthRequired() {
		return
	}
	c.mu.Lock() // a login stores its grant under the lock, and only then ceases to be pending
	isExempt := l.grant.Load() == nil && !l.pending.Load() && !c.mu.closed
	if isExempt {
		l.startTimeout()
	}
	hasSubscribed := len(c.subs.byID) > 0
	c.mu.Unlock()
	if isExempt && hasSubscribed {
		c.subs.clear() // or they would get the event of this failure
		c.withdrawn.Store(true)
		l.revoke(anonymous, ErrAuthorization, AuthFailure, auth.Verdict{})
	}
}

// enforceSubscriptionLimit closes a connection that has more subscriptions than its limit now allows.
func (l *login) enforceSubscriptionLimit() {
	c := l.conn
	c.mu.Lock()
	g, count := l.grant.Load(), int64(len(c.subs.byID))
	c.mu.Unlock()
	if g == nil || c.IsClosed() {
		return
	}
	limit := c.manager.settings.Load().subscriptionLimit(g.account.Limits(), g.identity)
	if limit >= 0 && count > limit {
		c.Errorf("%s", ErrMaxSubscriptions)
		c.Evict(ErrMaxSubscriptions, TooManySubscriptions)
	}
}

// refreshLimits has the connection recompute its limits before its next operation. It closes a connection that has
// reached a lowered subscription limit.
func (l *login) refreshLimits() {
	c := l.conn
	c.mu.Lock()
	g := l.grant.Load()
	if g == nil || c.mu.closed {
		c.mu.Unlock()
		return
	}
	old, limit := c.subs.limit.Load(), c.manager.settings.Load().subscriptionLimit(g.account.Limits(), g.identity)
	l.grant.Store(g.clone()) // a new pointer makes Ingest apply it
	count := int64(len(c.subs.byID))
	c.mu.Unlock()
	if limit >= 0 && (old < 0 || limit < old) && count >= limit {
		c.Errorf("%s", ErrMaxSubscriptions)
		c.Evict(ErrMaxSubscriptions, TooManySubscriptions)
	}
}

// enforceAccountLimits closes the newest connections of accounts that have too many. conns is ordered by ID.
func (m *Manager) enforceAccountLimits(conns []*Conn) {
	counts := make(map[*account.Account]int64)
	for _, c := range conns {
		g := c.login.grant.Load()
		if g == nil || c.IsClosed() {
			continue
		}
		counts[g.account]++
		if limit := m.localLimit(g.account); limit >= 0 && counts[g.account] > limit {
			c.Errorf("%s - Account:%s", ErrMaxAccountConnections, g.account.Name())
			c.Evict(ErrMaxAccountConnections, TooManyInAccount)
		}
	}
}

// enforceServerLimit closes random connections until limit are left.
func (m *Manager) enforceServerLimit(conns []*Conn, limit int) {
	excess := len(conns) - limit
	if excess <= 0 {
		return
	}
	shuffle(conns)
	for _, c := range conns[:excess] {
		c.evictForLimit()
	}
	m.config.Log.Noticef("Closed %d connections to fall within max_connections", excess)
}

func shuffle[T any](conns []T) {
	rand.Shuffle(len(conns), func(i, j int) { conns[i], conns[j] = conns[j], conns[i] })
}
