package node

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/plugins/monitor"
)

// monitorCluster is the cluster's part of the monitoring data.
func (n *Node) monitorCluster(s *monitor.Source) {
	s.Cluster, s.PeerPlugins = n.clusterSnapshot, n.peerPlugins
}

func (n *Node) clusterSnapshot(asked monitor.RoutezOptions) *monitor.Cluster {
	r := n.Router()
	if r == nil {
		return nil
	}
	o, totals := n.Options(), r.Totals()
	c := &monitor.Cluster{
		Settings: clusterSettings(o, r), SlowConsumers: totals.SlowConsumers, StaleConnections: totals.StaleConnections,
		Received: monitor.MsgBytes{Msgs: totals.Received.Messages, Bytes: totals.Received.Bytes},
		Sent:     monitor.MsgBytes{Msgs: totals.Sent.Messages, Bytes: totals.Sent.Bytes},
	}
	if p := o.Cluster.Permissions; p != nil {
		c.Import = (*monitor.SubjectRules)(peerproto.SubjectsOf(p.Publish))
		c.Export = (*monitor.SubjectRules)(peerproto.SubjectsOf(p.Subscribe))
	}
	for _, route := range r.Routes(asked.Subscriptions || asked.SubscriptionsDetail) {
		c.Routes = append(c.Routes, routeInfo(&route, asked.SubscriptionsDetail))
	}
	return c
}

func clusterSettings(o *config.Options, r *routing.Router) monitor.ClusterSettings {
	effective := routeOptions(o)
	s := monitor.ClusterSettings{
		Host: effective.Host, Port: effective.Port, AuthTimeout: effective.AuthTimeout.Seconds(),
		TLSTimeout: defaultRouteTimeout.Seconds(), PoolSize: effective.PoolSize, WriteDeadline: o.Cluster.WriteDeadline,
	}
	s.Name, _ = r.Name()
	if addr := r.Addr(); addr != nil {
		s.Port = addr.Port
	}
	for _, u := range effective.Routes {
		s.URLs = append(s.URLs, u.Host)
	}
	if policy := o.Cluster.WriteTimeout; policy != config.WriteTimeoutDefault {
		s.WriteTimeout = string(policy)
	}
	if t := effective.TLS; t != nil {
		s.TLSRequired, s.TLSVerify, s.TLSTimeout = true, true, t.Timeout.Seconds()
		if certificates := o.Cluster.TLS.Certificates; len(certificates) > 0 && certificates[0].Leaf != nil {
			s.TLSCertNotAfter = certificates[0].Leaf.NotAfter.UTC()
		}
	}
	return s
}

func routeInfo(r *routing.Route, detail bool) monitor.RouteInfo {
	info := monitor.RouteInfo{
		ID: r.ID, RemoteID: r.RemoteID, RemoteName: r.RemoteName, Solicited: r.Solicited, Configured: r.Configured,
		IP: r.Addr.Addr().Unmap().String(), Port: int(r.Addr.Port()),
		Start: r.Start.UTC(), LastActivity: r.LastActivity.UTC(), RTT: monitor.RoundTrip(r.RTT),
		Import: (*monitor.SubjectRules)(r.Import), Export: (*monitor.SubjectRules)(r.Export),
		Pending: r.Pending, InMsgs: r.Received.Messages, InBytes: r.Received.Bytes,
		OutMsgs: r.Sent.Messages, OutBytes: r.Sent.Bytes,
		NumSubs: r.Subscriptions, Account: r.Account, Compression: string(r.Compression),
	}
	if len(r.Interest) == 0 {
		return info
	}
	subs := make([]monitor.SubDetail, len(r.Interest))
	for i, sub := range r.Interest {
		subs[i] = monitor.SubDetail{
			Account: sub.Account, Subject: sub.Subject, Queue: sub.Queue, Msgs: sub.Delivered, CID: r.ID,
			SID: strings.TrimSpace(sub.Account + " " + sub.Subject + " " + sub.Queue),
		}
	}
	slices.SortFunc(subs, func(a, b monitor.SubDetail) int { return cmp.Compare(a.SID, b.SID) })
	if info.RouteInterest = new(monitor.RouteInterest); detail {
		info.SubsDetail = subs
		return info
	}
	for _, sub := range subs {
		info.Subs = append(info.Subs, sub.Subject)
	}
	return info
}

// peerPlugins returns the plugins that the other servers of this cluster have listed in their heartbeats.
func (n *Node) peerPlugins() (servers []monitor.ServerPlugins) {
	service := n.system.Load()
	if service == nil {
		return nil
	}
	own := n.broker.Sessions().ClusterName()
	for _, peer := range service.Peers() {
		var statistics struct {
			Plugins []monitor.PluginVersion `json:"plugins"`
		}
		if peer.Cluster == own && json.Unmarshal(peer.Statistics, &statistics) == nil {
			servers = append(servers, monitor.ServerPlugins{Server: peer.Name, Plugins: statistics.Plugins})
		}
	}
	return servers
}
