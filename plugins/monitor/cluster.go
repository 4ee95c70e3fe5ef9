package monitor

import "time"

// Cluster is a snapshot of the server's part in a cluster.
type Cluster struct {
	Settings       ClusterSettings
	Import, Export *SubjectRules
	// Routes are the open connections. The monitor computes their uptime and idle time.
	Routes []RouteInfo
	// These count all routes since the start.
	Received, Sent                  MsgBytes
	SlowConsumers, StaleConnections int64
}

// ClusterVarz is the cluster object of /varz. It is empty for a single server.
type ClusterVarz struct{ *ClusterSettings }

// ClusterSettings are the effective options of the cluster block. Timeouts are in seconds.
type ClusterSettings struct {
	Name            string        `json:"name,omitempty"`
	Host            string        `json:"addr,omitempty"`
	Port            int           `json:"cluster_port,omitempty"`
	AuthTimeout     float64       `json:"auth_timeout,omitempty"`
	URLs            []string      `json:"urls,omitempty"` // host:port of the configured routes
	TLSTimeout      float64       `json:"tls_timeout,omitempty"`
	TLSRequired     bool          `json:"tls_required,omitempty"`
	TLSVerify       bool          `json:"tls_verify,omitempty"`
	PoolSize        int           `json:"pool_size,omitempty"`
	WriteDeadline   time.Duration `json:"write_deadline,omitempty"`
	WriteTimeout    string        `json:"write_timeout,omitempty"`
	TLSCertNotAfter time.Time     `json:"tls_cert_not_after,omitzero"`
}

// ClusterStatsz is the part of [Statsz] that only a cluster member has.
type ClusterStatsz struct {
	Routes []RouteStat `json:"routes,omitempty"`
	// Plugins lets the other servers compare versions. nats-server has no such field.
	Plugins []PluginVersion `json:"plugins,omitempty"`
}

// RouteStat is the traffic of one route connection.
type RouteStat struct {
	ID       uint64   `json:"rid"`
	Name     string   `json:"name,omitempty"`
	Sent     MsgBytes `json:"sent"`
	Received MsgBytes `json:"received"`
	Pending  int64    `json:"pending"`
}

func (s *Source) cluster(o RoutezOptions) *Cluster {
	if s.Cluster == nil {
		return nil
	}
	return s.Cluster(o)
}

// addCluster adds the routes to the counts of clients.
func (v *Varz) addCluster(c *Cluster) {
	v.Cluster = ClusterVarz{&c.Settings}
	v.Routes, v.Remotes = len(c.Routes), len(routesByServer(c.Routes))
	v.InMsgs, v.InBytes = v.InMsgs+c.Received.Msgs, v.InBytes+c.Received.Bytes
	v.OutMsgs, v.OutBytes = v.OutMsgs+c.Sent.Msgs, v.OutBytes+c.Sent.Bytes
	v.SlowConsumers, v.StaleConnections = v.SlowConsumers+c.SlowConsumers, v.StaleConnections+c.StaleConnections
	v.SlowConsumerKind.Routes, v.StaleKind.Routes = uint64(c.SlowConsumers), uint64(c.StaleConnections)
}

// addCluster adds the routes to the counts of clients.
func (s *Statsz) addCluster(c *Cluster, plugins []PluginVersion) {
	s.ClusterStatsz = &ClusterStatsz{Plugins: plugins}
	for _, r := range c.Routes {
		s.Routes = append(s.Routes, RouteStat{
			ID: r.ID, Name: r.RemoteName, Pending: r.Pending,
			Sent: MsgBytes{r.OutMsgs, r.OutBytes}, Received: MsgBytes{r.InMsgs, r.InBytes},
		})
	}
	s.Sent = MsgBytes{s.Sent.Msgs + c.Sent.Msgs, s.Sent.Bytes + c.Sent.Bytes}
	s.Received = MsgBytes{s.Received.Msgs + c.Received.Msgs, s.Received.Bytes + c.Received.Bytes}
	s.SlowConsumerKind = kindCounts(s.SlowConsumers, c.SlowConsumers)
	s.StaleKind = kindCounts(s.StaleConnections, c.StaleConnections)
	s.SlowConsumers, s.StaleConnections = s.SlowConsumers+c.SlowConsumers, s.StaleConnections+c.StaleConnections
}
