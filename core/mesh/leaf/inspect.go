package leaf

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/session"
)

// Link is a snapshot of one established connection.
type Link struct {
	peer.Stats
	RemoteName, Account string
	Spoke, Isolated     bool
	WebSocket           bool
	Proxy               string // the key of the trusted proxy that it came through, or ""
	// Interest is the other side's subscriptions, if they were asked for.
	Interest []peer.Subscription
}

// RemoteState says whether a configured remote is connected.
type RemoteState struct {
	Name, Account string
	Connected     bool
	Failure       string // why it is not
}

// Totals returns the statistics of all connections since the start.
func (m *Manager) Totals() peer.Totals { return m.host.Totals() }

// Links returns the established connections, ordered by ID.
func (m *Manager) Links(withInterest bool) (links []Link) {
	for _, registered := range m.sessions.Leafs() {
		l := registered.(*link)
		b := l.state.Load()
		snapshot := Link{
			Stats: l.conn.Stats(), RemoteName: b.remote.Name, Account: b.Account.Name(),
			Spoke: b.Spoke, Isolated: b.Isolated, WebSocket: l.ws != nil,
		}
		snapshot.Compression = cmp.Or(snapshot.Compression, b.compression)
		if b.login != nil {
			snapshot.Proxy = b.login.attempt.Proxy
		}
		if withInterest {
			snapshot.Interest = l.conn.Subscriptions()
		}
		links = append(links, snapshot)
	}
	return links
}

// Remotes returns the state of the enabled remotes, ordered by name.
func (m *Manager) Remotes() (states []RemoteState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	connected := make(map[*dialer]bool)
	for l := range m.links {
		if l.dialer != nil && l.state.Load() != nil {
			connected[l.dialer] = true
		}
	}
	for d := range m.dialers {
		r := d.remote.Load()
		state := RemoteState{Name: r.Name, Account: r.Account, Connected: connected[d]}
		if !state.Connected {
			d.mu.Lock()
			state.Failure = d.failure
			d.mu.Unlock()
		}
		states = append(states, state)
	}
	slices.SortFunc(states, func(a, b RemoteState) int { return cmp.Compare(a.Name, b.Name) })
	return states
}

// ID implements [session.Leaf].
func (l *link) ID() uint64 { return l.conn.ID() }

// Subscriptions implements [session.Leaf].
func (l *link) Subscriptions() []*delivery.Subscription { return l.conn.Interest() }

// Inspect implements [session.Leaf].
func (l *link) Inspect() session.LeafStats {
	c := l.conn.Stats()
	st := session.LeafStats{Remote: c.Addr, RTT: c.RTT, Solicited: l.dialer != nil,
		Start: c.Start, LastActivity: c.LastActivity, Pending: c.Pending, In: c.Received, Out: c.Sent,
		Subscriptions: c.Subscriptions}
	st.WebSocket = l.ws != nil
	if t := l.tls.Load(); t != nil {
		st.TLS = &t.state
		st.TLSFirst = t.first
	}
	if end := l.ended.Load(); end != nil {
		st.Stop = end.at
		st.Reason = session.Reason(end.reason)
	}
	if caller := l.caller.Load(); caller != nil {
		st.Name = caller.name
		st.Version = caller.version
	}
	if b := l.state.Load(); b != nil {
		st.Account = b.Account.Name()
		st.AccountLabel = b.Account.Label()
		st.Name = b.remote.Name
		st.Version = b.version
		if b.login != nil {
			st.DescribeLogin(&b.login.attempt, b.login.identity.Load())
		}
	}
	return st
}

// Describe implements [peer.LeafRole].
func (l *link) Describe(info *requestinfo.Info) {
	st := l.Inspect()
	info.Kind = "Leafnode"
	info.Start = new(st.Start.UTC())
	info.ID = l.ID()
	info.User = st.User
	info.Name = st.Name
	info.Version = st.Version
	info.Issuer = st.Issuer
	info.UserName = st.UserName
	info.Tags = st.Tags
	if !st.Bearer { // another account could log in with it
		info.JWT = st.JWT
	}
	if st.Remote.IsValid() {
		info.Host = st.Remote.Addr().String()
	}
}
