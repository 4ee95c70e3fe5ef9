package monitor

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Gateways is a snapshot of the server's part in a super-cluster.
type Gateways struct {
	Settings GatewaySettings
	// Connections are the open ones. The monitor computes their uptime and idle time.
	Connections []GatewayConnection
	// These count all connections since the start.
	Received, Sent                  MsgBytes
	SlowConsumers, StaleConnections int64
}

// GatewayConnection is a connection with its cluster and direction.
type GatewayConnection struct {
	Cluster  string
	Outbound bool
	RemoteGateway
}

// GatewayVarz is the gateway object of /varz. It is empty for a server without gateways.
type GatewayVarz struct{ *GatewaySettings }

// GatewaySettings are the effective options of the gateway block. Timeouts are in seconds.
type GatewaySettings struct {
	Name            string                  `json:"name,omitempty"`
	Host            string                  `json:"host,omitempty"`
	Port            int                     `json:"port,omitempty"`
	AuthTimeout     float64                 `json:"auth_timeout,omitempty"`
	TLSTimeout      float64                 `json:"tls_timeout,omitempty"`
	TLSRequired     bool                    `json:"tls_required,omitempty"`
	TLSVerify       bool                    `json:"tls_verify,omitempty"`
	Advertise       string                  `json:"advertise,omitempty"`
	ConnectRetries  int                     `json:"connect_retries,omitempty"`
	Gateways        []RemoteGatewaySettings `json:"gateways,omitempty"`
	RejectUnknown   bool                    `json:"reject_unknown,omitempty"`
	WriteDeadline   time.Duration           `json:"write_deadline,omitempty"`
	WriteTimeout    string                  `json:"write_timeout,omitempty"`
	TLSCertNotAfter time.Time               `json:"tls_cert_not_after,omitzero"`
}

// RemoteGatewaySettings describe a configured cluster.
type RemoteGatewaySettings struct {
	Name       string   `json:"name"`
	TLSTimeout float64  `json:"tls_timeout,omitempty"`
	URLs       []string `json:"urls,omitempty"` // host:port, configured and learned
}

// GatewayStatsz is the part of [Statsz] that only a server with gateways has.
type GatewayStatsz struct {
	Gateways []GatewayStat `json:"gateways,omitempty"`
}

// GatewayStat is the traffic with one cluster to which there is an outbound connection.
type GatewayStat struct {
	ID       uint64   `json:"gwid"`
	Name     string   `json:"name"`
	Sent     MsgBytes `json:"sent"`
	Received MsgBytes `json:"received"`
	Inbound  int      `json:"inbound_connections"`
}

func (s *Source) gateways(o GatewayzOptions) *Gateways {
	if s.Gateways == nil {
		return nil
	}
	return s.Gateways(o)
}

// gatewayTraffic sums up the open connections to one cluster.
type gatewayTraffic struct {
	GatewayStat
	outbound ConnInfo // zero if there is none
}

// byCluster returns the traffic of each configured or connected cluster, ordered by name.
func (g *Gateways) byCluster() (all []*gatewayTraffic) {
	find := func(name string) *gatewayTraffic {
		i, found := slices.BinarySearchFunc(all, name, func(t *gatewayTraffic, name string) int {
			return cmp.Compare(t.Name, name)
		})
		if !found {
			all = slices.Insert(all, i, &gatewayTraffic{Name: name})
		}
		return all[i]
	}
	for _, r := range g.Settings.Gateways {
		if r.Name != g.Settings.Name {
			find(r.Name)
		}
	}
	for _, c := range g.Connections {
		t, info := find(c.Cluster), c.Connection
		if c.Outbound {
			t.ID = info.ID
			t.Sent = MsgBytes{info.OutMsgs, info.OutBytes}
			t.outbound = *info
		} else {
			t.Inbound++
			t.Received = MsgBytes{t.Received.Msgs + info.InMsgs, t.Received.Bytes + info.InBytes}
		}
	}
	return all
}

// addGateways adds the gateways to the counts of clients.
func (v *Varz) addGateways(g *Gateways) {
	v.Gateway = GatewayVarz{&g.Settings}
	v.InMsgs, v.InBytes = v.InMsgs+g.Received.Msgs, v.InBytes+g.Received.Bytes
	v.OutMsgs, v.OutBytes = v.OutMsgs+g.Sent.Msgs, v.OutBytes+g.Sent.Bytes
	v.SlowConsumers, v.StaleConnections = v.SlowConsumers+g.SlowConsumers, v.StaleConnections+g.StaleConnections
	v.SlowConsumerKind.Gateways, v.StaleKind.Gateways = uint64(g.SlowConsumers), uint64(g.StaleConnections)
}

// addGateways adds the gateways to the counts of clients and routes.
func (s *Statsz) addGateways(g *Gateways) {
	s.GatewayStatsz = new(GatewayStatsz)
	for _, t := range g.byCluster() {
		if t.ID != 0 {
			s.Gateways = append(s.Gateways, t.GatewayStat)
		}
	}
	s.Sent = MsgBytes{s.Sent.Msgs + g.Sent.Msgs, s.Sent.Bytes + g.Sent.Bytes}
	s.Received = MsgBytes{s.Received.Msgs + g.Received.Msgs, s.Received.Bytes + g.Received.Bytes}
	s.SlowConsumers, s.StaleConnections = s.SlowConsumers+g.SlowConsumers, s.StaleConnections+g.StaleConnections
	if g.SlowConsumers > 0 {
		s.SlowConsumerKind = cmp.Or(s.SlowConsumerKind, new(KindCounts))
		s.SlowConsumerKind.Gateways = uint64(g.SlowConsumers)
	}
	if g.StaleConnections > 0 {
		s.StaleKind = cmp.Or(s.StaleKind, new(KindCounts))
		s.StaleKind.Gateways = uint64(g.StaleConnections)
	}
}

// gatewayMetrics describe all connections to one cluster. The traffic counters restart when a connection is replaced.
var gatewayMetrics = []metric[*gatewayTraffic]{
	{"outbound_connections", "1 if messages can be sent to the cluster, otherwise 0.", gauge,
		func(t *gatewayTraffic) float64 { return float64(min(t.ID, 1)) }},
	{"inbound_connections", "Connections from servers of the cluster.", gauge,
		func(t *gatewayTraffic) float64 { return float64(t.Inbound) }},
	{"subscriptions", "Subscriptions of the cluster.", gauge,
		func(t *gatewayTraffic) float64 { return float64(t.outbound.Subscriptions) }},
	{"pending_bytes", "Pending output bytes.", gauge,
		func(t *gatewayTraffic) float64 { return float64(t.outbound.PendingBytes) }},
	{"in_msgs", "Messages received from the cluster.", counter,
		func(t *gatewayTraffic) float64 { return float64(t.Received.Msgs) }},
	{"in_bytes", "Bytes received from the cluster.", counter,
		func(t *gatewayTraffic) float64 { return float64(t.Received.Bytes) }},
	{"out_msgs", "Messages sent to the cluster.", counter,
		func(t *gatewayTraffic) float64 { return float64(t.Sent.Msgs) }},
	{"out_bytes", "Bytes sent to the cluster.", counter,
		func(t *gatewayTraffic) float64 { return float64(t.Sent.Bytes) }},
	{"rtt_seconds", "Round-trip time of the outbound connection.", gauge,
		func(t *gatewayTraffic) float64 { return time.Duration(t.outbound.RTT).Seconds() }},
}

func (c *collector) collectGateways(to chan<- prometheus.Metric, serverID string) {
	if g := c.monitor.source.gateways(GatewayzOptions{}); g != nil {
		for _, t := range g.byCluster() {
			collect(to, c.gateways, t, serverID, t.Name)
		}
	}
}
