package gateway

import (
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/mesh/routing"
)

const (
	// gossipInterval is how often the connected clusters are announced again, for servers that have given up on one.
	gossipInterval = 30 * time.Second
	// maxClusters bounds the clusters that are learned.
	maxClusters = 1024
)

// learn handles gossip from another server of this cluster.
func (m *Manager) learn(info *peerproto.Info) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.learnLocked(info.Gateway, info.GatewayURLs)
}

// learnLocked makes sure that a cluster is being dialled.
func (m *Manager) learnLocked(name string, addresses []string) {
	switch r, o := m.remotes[name], m.options.Load(); {
	case name == m.name, name == "", m.closed:
	case r != nil:
		if r.link == nil { // otherwise the cluster keeps the list current
			r.addAddressesLocked(addresses)
			select {
			case r.wake <- struct{}{}:
			default:
			}
		}
	case o.RejectUnknown:
	case len(m.remotes) >= maxClusters:
		m.log.Errorf("Ignoring gateway %q: the limit of %d gateways is reached", name, maxClusters)
	default:
		m.startRemoteLocked(name, addresses)
	}
}

func (r *remote) gossipLineLocked(serverID string) []byte {
	info := peerproto.Info{
		ID: serverID, Gateway: r.name, GatewayURLs: r.addressesLocked(), GatewayCommand: peerproto.GatewayGossip,
	}
	return info.Line()
}

// confirmedLocked reports whether the cluster has accepted the outbound connection. Only such clusters are gossiped
// about, so news of one that is gone dies out.
func (r *remote) confirmedLocked() bool { return r.link != nil && r.link.rtt > 0 }

// gossipLocked tells the other servers of this cluster, and the other clusters, about a cluster.
func (m *Manager) gossipLocked(r *remote) {
	if router := m.config.Router; router != nil && r.confirmedLocked() {
		router.Broadcast(r.gossipLineLocked("GW" + m.config.ServerID))
	}
	for l := range m.links {
		l.gossipLocked(r)
	}
}

// gossipLocked tells the other side of an inbound connection about a third cluster.
func (l *link) gossipLocked(r *remote) {
	if l.attempt == nil && l.info != nil && l.cluster != r.name && r.confirmedLocked() {
		l.conn.Send(r.gossipLineLocked(l.manager.config.ServerID))
	}
}

func (m *Manager) repeatGossip() {
	for m.clock.Sleep(m.ctx, gossipInterval) {
		m.mu.Lock()
		for _, r := range m.remotes {
			m.gossipLocked(r)
		}
		m.mu.Unlock()
	}
}

// memberChanged announces the addresses of this cluster when a server joins or leaves, and gossips for a new one.
func (m *Manager) memberChanged(server routing.Server, joined bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if server.GatewayURL == "" {
		if joined {
			m.log.Warnf("Server %q of this cluster has no gateway block; its messages stay in the cluster", server.Name)
		}
		return
	}
	m.members[server.ID] = server.GatewayURL
	if !joined {
		delete(m.members, server.ID)
	}
	info := m.infoLocked().Line()
	for l := range m.links {
		if l.attempt == nil && l.info != nil {
			l.conn.Send(info)
		}
	}
	for _, r := range m.remotes {
		if joined && r.confirmedLocked() {
			m.config.Router.Broadcast(r.gossipLineLocked("GW" + m.config.ServerID))
		}
	}
}

// addressesLocked returns the gateway addresses of all servers of this cluster, sorted.
func (m *Manager) addressesLocked() []string {
	all := slices.AppendSeq([]string{m.address}, maps.Values(m.members))
	slices.Sort(all)
	return slices.Compact(all)
}
