package gateway

import (
	"cmp"
	"crypto/tls"
	"maps"
	"net"
	"slices"

	"github.com/trellismq/trellis/core/mesh/peer"
)

// Connection is a snapshot of one registered connection.
type Connection struct {
	peer.Stats
	Cluster              string
	RemoteID, RemoteName string
	Outbound             bool
	Replicates           bool // the other server is a Trellis server with JetStream, in Domain
	Domain               string
	Configured           bool                 // it is outbound, to a configured cluster
	Confirmed            bool                 // the other side has answered a PING
	TLS                  *tls.ConnectionState // nil without TLS
	// Accounts are those whose interest an outbound connection has received; false while that is incomplete. Like
	// Interest, they are set only if asked for.
	Accounts map[string]bool
	Interest []peer.Subscription
}

// Addr returns the address of the listener, or nil before Listen and after Close.
func (m *Manager) Addr() *net.TCPAddr {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.listening || m.closed {
		return nil
	}
	return m.listener.Addr()
}

// Totals returns the statistics of all connections since the start.
func (m *Manager) Totals() peer.Totals { return m.host.Totals() }

// Addresses returns the known gateway addresses of each cluster, this one included.
func (m *Manager) Addresses() map[string][]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[string][]string{m.name: m.addressesLocked()}
	for name, r := range m.remotes {
		all[name] = r.addressesLocked()
	}
	return all
}

// Connections returns the registered connections, ordered by connection ID.
func (m *Manager) Connections(withInterest bool) []Connection {
	var all []Connection
	var conns []*peer.Conn
	m.mu.Lock()
	for l := range m.links {
		if l.info == nil {
			continue
		}
		c := Connection{
			Cluster: l.cluster, RemoteID: l.info.ID, RemoteName: l.info.Name, Outbound: l.attempt != nil,
			Configured: l.attempt != nil && l.attempt.remote.configured != nil, Confirmed: l.rtt > 0, TLS: l.tlsState,
			Replicates: l.info.Replicates, Domain: l.info.Domain,
		}
		if withInterest {
			c.Accounts = maps.Clone(l.accounts)
		}
		all = append(all, c)
		conns = append(conns, l.conn)
	}
	m.mu.Unlock()
	for i, conn := range conns {
		all[i].Stats = conn.Stats()
		if withInterest {
			all[i].Interest = conn.Subscriptions()
		}
	}
	slices.SortFunc(all, func(a, b Connection) int { return cmp.Compare(a.ID, b.ID) })
	return all
}
