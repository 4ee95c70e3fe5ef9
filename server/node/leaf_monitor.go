package node

import (
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/mesh/leaf"
	"github.com/trellismq/trellis/plugins/monitor"
)

// monitorLeafs is the leaf nodes' part of the monitoring data.
func (n *Node) monitorLeafs(s *monitor.Source) { s.LeafNodes, s.Leafs = n.leafTotals, n.leafSnapshot }

func (n *Node) leafTotals() *monitor.LeafNodes {
	m := n.Leafs()
	if m == nil {
		return nil
	}
	totals := m.Totals()
	return &monitor.LeafNodes{
		Settings: n.leafSettings(m), SlowConsumers: totals.SlowConsumers, StaleConnections: totals.StaleConnections,
		Received: monitor.MsgBytes{Msgs: totals.Received.Messages, Bytes: totals.Received.Bytes},
		Sent:     monitor.MsgBytes{Msgs: totals.Sent.Messages, Bytes: totals.Sent.Bytes},
	}
}

func (n *Node) leafSettings(m *leaf.Manager) monitor.LeafSettings {
	o := n.Options()
	c := o.LeafNodes
	s := monitor.LeafSettings{WriteDeadline: c.WriteDeadline}
	if c.WriteTimeout != config.WriteTimeoutDefault {
		s.WriteTimeout = string(c.WriteTimeout)
	}
	if l := (leafNodes{}).options(o).Listener; l != nil {
		s.Host, s.Port = l.Host, l.Port
		s.AuthTimeout, s.TLSTimeout = l.AuthTimeout.Seconds(), defaultRouteTimeout.Seconds()
		if addr := m.Addr(); addr != nil {
			s.Port = addr.Port
		}
		if t := c.TLS; t != nil {
			s.TLSRequired, s.TLSVerify, s.TLSTimeout = true, t.Verify, l.TLS.Timeout.Seconds()
			s.TLSOCSPPeerVerify = t.OCSPPeer != nil && t.OCSPPeer.Verify
			if len(t.Certificates) > 0 && t.Certificates[0].Leaf != nil {
				s.TLSCertNotAfter = t.Certificates[0].Leaf.NotAfter.UTC()
			}
		}
	}
	for _, r := range c.Remotes {
		remote := monitor.LeafRemoteSettings{Account: r.Account}
		for _, u := range r.URLs {
			remote.URLs = append(remote.URLs, u.Host)
		}
		if len(r.DenyImports)+len(r.DenyExports) > 0 {
			remote.Deny = &monitor.LeafDenyRules{Exports: r.DenyExports, Imports: r.DenyImports}
		}
		if t := r.TLS; t != nil {
			remote.TLSTimeout, remote.TLSOCSPPeerVerify = t.Timeout.Seconds(), t.OCSPPeer != nil && t.OCSPPeer.Verify
		}
		s.Remotes = append(s.Remotes, remote)
	}
	return s
}

func (n *Node) leafSnapshot(asked monitor.LeafzOptions) (links []monitor.LeafInfo, remotes []monitor.LeafRemote) {
	m := n.Leafs()
	if m == nil {
		return nil, nil
	}
	for _, l := range m.Links(asked.Subscriptions) {
		c := &monitor.LeafConnection{
			ID: l.ID, Name: l.RemoteName, Spoke: l.Spoke, Isolated: l.Isolated, Account: l.Account,
			IP: l.Addr.Addr().String(), Port: int(l.Addr.Port()), RTT: monitor.RoundTrip(l.RTT),
			InMsgs: l.Received.Messages, InBytes: l.Received.Bytes, OutMsgs: l.Sent.Messages, OutBytes: l.Sent.Bytes,
			Pending: l.Pending, NumSubs: l.Subscriptions, Compression: string(l.Compression),
			WebSocket: l.WebSocket,
		}
		for _, sub := range l.Interest {
			c.Subs = append(c.Subs, sub.Subject)
		}
		if slices.Sort(c.Subs); l.Proxy != "" {
			c.Proxy = &monitor.ProxyVarz{Key: l.Proxy}
		}
		links = append(links, monitor.LeafInfo{LeafConnection: c})
	}
	for _, r := range m.Remotes() {
		remotes = append(remotes, monitor.LeafRemote(r))
	}
	return links, remotes
}
