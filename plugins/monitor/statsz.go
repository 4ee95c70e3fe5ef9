package monitor

import (
	"runtime"
	"time"
)

// Statsz holds the statistics that the server publishes (system account, statsz). Sent is the traffic to connections,
// and Received the traffic from them.
type Statsz struct {
	Start               time.Time   `json:"start"`
	Memory              int64       `json:"mem"`
	Cores               int         `json:"cores"`
	CPU                 float64     `json:"cpu"`
	Connections         int         `json:"connections"`
	TotalConnections    uint64      `json:"total_connections"`
	ActiveAccounts      int         `json:"active_accounts"` // with connections
	Subscriptions       uint32      `json:"subscriptions"`
	Sent                MsgBytes    `json:"sent"`
	SentToClients       MsgBytes    `json:"sent_to_clients"`
	Received            MsgBytes    `json:"received"`
	ReceivedFromClients MsgBytes    `json:"received_from_clients"`
	SlowConsumers       int64       `json:"slow_consumers"`
	SlowConsumerKind    *KindCounts `json:"slow_consumer_stats,omitempty"`
	StaleConnections    int64       `json:"stale_connections,omitempty"`
	StaleKind           *KindCounts `json:"stale_connection_stats,omitempty"`
	StalledClients      int64       `json:"stalled_clients,omitempty"`
	ActiveServers       int         `json:"active_servers,omitempty"`
	MemLimit            int64       `json:"gomemlimit,omitempty"`
	MaxProcs            int         `json:"gomaxprocs,omitempty"`

	JetStream      *JetStreamVarz `json:"jetstream,omitempty"` // without the directory
	*ClusterStatsz                // nil for a single server
	*GatewayStatsz                // nil without gateways
}

// Statsz returns the statistics. activeServers is the number of known servers, including this one.
func (m *Monitor) Statsz(activeServers int) *Statsz {
	o := m.source.Broker.Overview()
	s := &Statsz{
		Start:               o.Start.UTC(),
		Memory:              residentMemory(),
		Cores:               runtime.NumCPU(),
		CPU:                 m.process.cpu(m.source.Now()),
		Connections:         o.Connections,
		TotalConnections:    o.Accepted,
		Subscriptions:       uint32(o.Subscriptions),
		Sent:                msgBytes(o.ClientOut),
		SentToClients:       msgBytes(o.ClientOut),
		Received:            msgBytes(o.ClientIn),
		ReceivedFromClients: msgBytes(o.ClientIn),
		SlowConsumers:       o.SlowConsumers,
		SlowConsumerKind:    kindCounts(o.SlowConsumers, 0),
		StaleConnections:    o.StaleConnections,
		StaleKind:           kindCounts(o.StaleConnections, 0),
		StalledClients:      o.Stalls,
		ActiveServers:       activeServers,
		MemLimit:            memoryLimit(),
		MaxProcs:            runtime.GOMAXPROCS(0),
	}
	if c := m.source.cluster(RoutezOptions{}); c != nil {
		s.addCluster(c, pluginVersions(m.source.plugins()))
	}
	if l := m.source.leafNodes(); l != nil {
		s.addLeafNodes(l)
	}
	if js := m.jetStreamVarz(); js.Stats != nil {
		js.Config.StoreDir = ""
		s.JetStream = &js
	}
	if g := m.source.gateways(GatewayzOptions{}); g != nil {
		s.addGateways(g)
	}
	for _, a := range m.source.Broker.InspectAccounts() {
		if a.Connections+a.LeafNodes > 0 {
			s.ActiveAccounts++
		}
	}
	return s
}

// kindCounts returns nil if all counts are zero.
func kindCounts(clients, routes int64) *KindCounts {
	if clients == 0 && routes == 0 {
		return nil
	}
	return &KindCounts{Clients: uint64(clients), Routes: uint64(routes)}
}

// AccountStat returns the traffic of one account, and whether there is one of that
// name.
func (m *Monitor) AccountStat(name string) (AccountStat, bool) {
	state, known := m.source.Broker.InspectAccount(name)
	return m.accountStat(&state), known
}
