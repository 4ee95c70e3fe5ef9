package session

import (
	"cmp"
	"crypto/tls"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/sdk/auth"
)

// Leaf is a leaf node connection. Package leaf serves it; like a client, it logs in to an account, is checked again
// when users or accounts change, and appears in events and monitoring. Any goroutine may call its methods.
type Leaf interface {
	ID() uint64
	Inspect() LeafStats
	Subscriptions() []*delivery.Subscription
	// Review applies the current trusted proxies and the definition of its account. It does not block.
	Review()
	// LeasedIdentity returns the identity that the authenticators of clients have given it, or nil.
	LeasedIdentity() *auth.Identity
	// Recheck authenticates it again. It blocks. It returns the error of an outage, and then leaves the connection
	// open.
	Recheck(*lease.Check) error
	Disconnect(Reason)
}

// LeafStats is a snapshot of a leaf node connection.
type LeafStats struct {
	Stats
	Remote    netip.AddrPort
	RTT       time.Duration
	TLS       *tls.ConnectionState // nil without TLS
	Solicited bool
	WebSocket bool
}

// LeafObserver receives the events of leaf node connections, under the rules of [Observer].
type LeafObserver interface {
	LeafConnected(l Leaf, account string)
	LeafAuthFailed(l Leaf, account string, reason Reason, text string)
	LeafDisconnected(l Leaf, account string) (removed func())
	// LeafAborted is LeafDisconnected for a connection that has closed before it was registered.
	LeafAborted(l Leaf) (removed func())
}

// AuthenticateLeaf checks credentials with the authenticators of clients, or with own if that is not nil. It completes
// the attempt with the default user and the trusted proxy. It blocks.
func (m *Manager) AuthenticateLeaf(
	check *lease.Check, a *auth.Attempt, proxySignature string, own func(*auth.Attempt) auth.Verdict,
) (auth.Verdict, error) {
	settings := m.settings.Load()
	var trusted bool
	if a.Proxy, trusted = settings.TrustedProxies.verify(a.Nonce, proxySignature); !trusted {
		return auth.Verdict{Outcome: auth.Reject, Reason: auth.ProxyNotTrusted}, nil
	}
	if own != nil {
		return own(a), nil
	}
	if a.TLS != nil && a.TLS.MapUser && !m.AuthRequired() {
		const detail = "verify_and_map is set, but there is no user that a certificate could name"
		return auth.Verdict{Outcome: auth.Reject, Reason: auth.BadCredentials, Detail: detail}, nil
	}
	l := settings.Login(nil)
	l.ApplyDefaultUser(a)
	return m.authenticate(check, a, l)
}

// LeafAuthFailed logs and reports refused credentials, and returns the close reason.
func (m *Manager) LeafAuthFailed(l Leaf, a *auth.Attempt, verdict auth.Verdict, logf func(string, ...any)) Reason {
	logf("authentication error%s", redactedCredentials(a))
	reason, name, text := closeReason(verdict.Reason), verdict.Account, verdict.Detail
	if name == "" {
		name, text = account.Default, string(reason)
	}
	m.config.Observer.LeafAuthFailed(l, name, reason, text)
	return reason
}

// DescribeLogin fills in the user of a connection that has logged in.
func (to *Stats) DescribeLogin(a *auth.Attempt, id *auth.Identity) {
	d := newDescription(a, id)
	to.User, to.NKey, to.Issuer, to.UserName, to.Tags = d.user, d.isNKey, id.Issuer, id.Name, id.Tags
	to.Proxy = a.Proxy
	if id.Issuer != "" && !id.Delegated {
		to.JWT, to.Bearer = a.JWT, id.Bearer
	}
}

// Limits returns the effective limits of an identity in an account. A negative value is no limit.
func (m *Manager) Limits(a *account.Account, id *auth.Identity) (payload, subscriptions int64) {
	s := m.settings.Load()
	return s.payloadLimit(a.Limits(), id), s.subscriptionLimit(a.Limits(), id)
}

// BeginLeafLogin returns the check for a login, and a function that starts the lease of the established connection.
func (m *Manager) BeginLeafLogin(l Leaf) (check *lease.Check, established func()) {
	began, check := m.authChanges.latest(), m.leases.Login()
	return check, func() {
		switch id := l.LeasedIdentity(); {
		case id == nil:
		case began.laterOneSelects(id): // the recheck may have missed this connection
			m.leases.Renew(leafHolder(l, id))
		default:
			m.leases.Begin(leafHolder(l, id), check)
		}
	}
}

// AddLeaf registers a connection. It reports false if the account has reached its limit across the cluster.
func (m *Manager) AddLeaf(l Leaf, a *account.Account) bool {
	limit, remote := a.Limits().MaxLeafnodes, m.remoteConnections(a).Leafs
	m.mu.Lock()
	admitted := limit < 0 || int64(m.mu.leafCounts[a.Name()])+remote < limit
	if admitted {
		if m.mu.leafs == nil {
			m.mu.leafs, m.mu.leafCounts = make(map[Leaf]string), make(map[string]int)
		}
		m.mu.leafs[l] = a.Name()
		m.mu.leafCounts[a.Name()]++
	}
	m.mu.Unlock()
	if admitted {
		m.config.Observer.LeafConnected(l, a.Name())
		m.config.Observer.ConnectionCountChanged(a.Name())
	}
	return admitted
}

// RemoveLeaf records a closed connection, and ends its registration if it has one.
func (m *Manager) RemoveLeaf(l Leaf) {
	m.mu.Lock()
	name, registered := m.mu.leafs[l]
	m.mu.Unlock()
	if !registered {
		removed := m.config.Observer.LeafAborted(l)
		m.mu.Lock()
		defer m.mu.Unlock()
		removed()
		return
	}
	m.leases.End(l.ID())
	removed := m.config.Observer.LeafDisconnected(l, name)
	m.mu.Lock()
	delete(m.mu.leafs, l)
	if m.mu.leafCounts[name]--; m.mu.leafCounts[name] == 0 {
		delete(m.mu.leafCounts, name)
	}
	removed()
	m.mu.Unlock()
	m.config.Observer.ConnectionCountChanged(name)
}

// Leafs returns the leaf node connections in the order of their IDs.
func (m *Manager) Leafs() []Leaf {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Keys(m.mu.leafs), func(a, b Leaf) int { return cmp.Compare(a.ID(), b.ID()) })
}

// LeafCount returns the number of leaf node connections of an account, or of all for "".
func (m *Manager) LeafCount(account string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if account == "" {
		return len(m.mu.leafs)
	}
	return m.mu.leafCounts[account]
}

// AcceptedLeafs returns the leaf node connections that other servers have opened.
func (m *Manager) AcceptedLeafs() []Leaf {
	return slices.DeleteFunc(m.Leafs(), func(l Leaf) bool { return l.Inspect().Solicited })
}

// reviewLeafs applies changed accounts. It closes the newest connections of those that have too many.
func (m *Manager) reviewLeafs() {
	counts := make(map[string]int64)
	for _, l := range m.Leafs() {
		l.Review()
		name := l.Inspect().Account
		if a := m.config.Dispatcher.ActiveAccount(name); a != nil {
			if counts[name]++; a.Limits().MaxLeafnodes >= 0 && counts[name] > a.Limits().MaxLeafnodes {
				l.Disconnect(TooManyInAccount)
			}
		}
	}
}
