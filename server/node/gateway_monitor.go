package node

import (
	"cmp"
	"crypto/tls"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/mesh/gateway"
	"github.com/trellismq/trellis/plugins/monitor"
)

func (n *Node) gatewaySnapshot(asked monitor.GatewayzOptions) *monitor.Gateways {
	m := n.Gateways()
	if m == nil {
		return nil
	}
	totals := m.Totals()
	g := &monitor.Gateways{
		Settings: gatewaySettings(n.Options(), m), SlowConsumers: totals.SlowConsumers,
		StaleConnections: totals.StaleConnections,
		Received:         monitor.MsgBytes{Msgs: totals.Received.Messages, Bytes: totals.Received.Bytes},
		Sent:             monitor.MsgBytes{Msgs: totals.Sent.Messages, Bytes: totals.Sent.Bytes},
	}
	withAccounts := asked.Accounts || asked.AccountName != ""
	for _, c := range m.Connections(withAccounts) {
		remote := monitor.RemoteGateway{Configured: c.Configured, Connection: gatewayConnection(&c)}
		if withAccounts {
			if !c.Outbound { // it announces every active account
				c.Accounts = make(map[string]bool)
				for _, name := range contract.Of(n.broker).ActiveAccountNames() {
					c.Accounts[name] = true
				}
			}
			remote.GatewayAccounts = gatewayAccounts(&c, asked)
		}
		g.Connections = append(g.Connections, monitor.GatewayConnection{
			Cluster: c.Cluster, Outbound: c.Outbound, RemoteGateway: remote,
		})
	}
	return g
}

func gatewaySettings(o *config.Options, m *gateway.Manager) monitor.GatewaySettings {
	g, effective := o.Gateway, gatewayOptions(o, routeTLS)
	s := monitor.GatewaySettings{
		Name: g.Name, Host: effective.Host, Port: effective.Port, AuthTimeout: effective.AuthTimeout.Seconds(),
		TLSTimeout: defaultRouteTimeout.Seconds(), Advertise: g.Advertise, ConnectRetries: effective.Retry.Retries,
		RejectUnknown: g.RejectUnknown, WriteDeadline: g.WriteDeadline,
	}
	if addr := m.Addr(); addr != nil {
		s.Port = addr.Port
	}
	if g.WriteTimeout != config.WriteTimeoutDefault {
		s.WriteTimeout = string(g.WriteTimeout)
	}
	if t := effective.TLS; t != nil {
		s.TLSRequired, s.TLSVerify, s.TLSTimeout = true, true, t.Timeout.Seconds()
		if certificates := g.TLS.Certificates; len(certificates) > 0 && certificates[0].Leaf != nil {
			s.TLSCertNotAfter = certificates[0].Leaf.NotAfter.UTC()
		}
	}
	addresses := m.Addresses()
	for _, r := range effective.Remotes {
		remote := monitor.RemoteGatewaySettings{Name: r.Name, URLs: addresses[r.Name]}
		if r.TLS != nil {
			remote.TLSTimeout = r.TLS.Timeout.Seconds()
		}
		s.Gateways = append(s.Gateways, remote)
	}
	return s
}

func gatewayConnection(c *gateway.Connection) *monitor.ConnInfo {
	info := &monitor.ConnInfo{
		ID: c.ID, Kind: "Gateway", IP: c.Addr.Addr().Unmap(), Port: int(c.Addr.Port()), Name: c.RemoteID,
		Start: c.Start.UTC(), LastActivity: c.LastActivity.UTC(), RTT: monitor.RoundTrip(c.RTT),
		PendingBytes: c.Pending, PendingSize: c.Pending, Subscriptions: uint32(c.Subscriptions),
		InMsgs: c.Received.Messages, InBytes: c.Received.Bytes, OutMsgs: c.Sent.Messages, OutBytes: c.Sent.Bytes,
	}
	if c.TLS != nil {
		info.TLSVersion = strings.TrimPrefix(tls.VersionName(c.TLS.Version), "TLS ")
		info.TLSCipher = tls.CipherSuiteName(c.TLS.CipherSuite)
	}
	return info
}

// gatewayAccounts returns the accounts of a connection that were asked for, by name, or nil if there are none.
func gatewayAccounts(c *gateway.Connection, asked monitor.GatewayzOptions) *monitor.GatewayAccounts {
	const interestOnlyThreshold = 1000 // as nats-server reports it
	byName := make(map[string]*monitor.GatewayAccount)
	find := func(name string) *monitor.GatewayAccount {
		if byName[name] == nil {
			byName[name] = &monitor.GatewayAccount{Name: name, Mode: "Interest-Only", Threshold: interestOnlyThreshold}
		}
		return byName[name]
	}
	for name, complete := range c.Accounts {
		if a := find(name); !complete {
			a.Mode = "Transitioning"
		}
	}
	for _, sub := range c.Interest {
		a := find(sub.Account)
		if a.NumSubs++; sub.Queue != "" {
			a.NumQueueSubs++
		}
		if asked.SubscriptionsDetail {
			a.SubsDetail = append(a.SubsDetail, monitor.SubDetail{
				Account: sub.Account, Subject: sub.Subject, Queue: sub.Queue, Msgs: sub.Delivered, CID: c.ID,
				SID: strings.TrimSpace(sub.Account + " " + sub.Subject + " " + sub.Queue),
			})
		} else if asked.Subscriptions {
			a.Subs = append(a.Subs, sub.Subject)
		}
	}
	var accounts []monitor.GatewayAccount
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if a := byName[name]; asked.AccountName == "" || asked.AccountName == name {
			slices.Sort(a.Subs)
			slices.SortFunc(a.SubsDetail, func(a, b monitor.SubDetail) int { return cmp.Compare(a.SID, b.SID) })
			accounts = append(accounts, *a)
		}
	}
	if accounts == nil {
		return nil
	}
	return &monitor.GatewayAccounts{Accounts: accounts}
}
