package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/core/broker"
)

// The types of metrics.
const (
	gauge   = prometheus.GaugeValue
	counter = prometheus.CounterValue
)

// varzMetrics are the metrics of the server itself.
var varzMetrics = []metric[*Varz]{
	{"connections", "Current client connections.", gauge, func(v *Varz) float64 { return float64(v.Connections) }},
	{"total_connections", "Client connections since the start.", counter, func(v *Varz) float64 {
		return float64(v.TotalConnections)
	}},
	{"subscriptions", "Subscriptions of all accounts.", gauge, func(v *Varz) float64 {
		return float64(v.Subscriptions)
	}},
	{"routes", "Route connections.", gauge, func(v *Varz) float64 { return float64(v.Routes) }},
	{"remotes", "Connected cluster peers.", gauge, func(v *Varz) float64 { return float64(v.Remotes) }},
	{"leafnodes", "Leaf node connections.", gauge, func(v *Varz) float64 { return float64(v.LeafNodes) }},

	{"in_msgs", "Messages received, including from other servers.", counter, func(v *Varz) float64 {
		return float64(v.InMsgs)
	}},
	{"in_bytes", "Bytes received, including from other servers.", counter, func(v *Varz) float64 {
		return float64(v.InBytes)
	}},
	{"out_msgs", "Messages sent, including to other servers.", counter, func(v *Varz) float64 {
		return float64(v.OutMsgs)
	}},
	{"out_bytes", "Bytes sent, including to other servers.", counter, func(v *Varz) float64 {
		return float64(v.OutBytes)
	}},
	{"in_client_msgs", "Messages received from clients.", counter, func(v *Varz) float64 {
		return float64(v.InClientMsgs)
	}},
	{"in_client_bytes", "Bytes received from clients.", counter, func(v *Varz) float64 {
		return float64(v.InClientBytes)
	}},
	{"out_client_msgs", "Messages sent to clients.", counter, func(v *Varz) float64 {
		return float64(v.OutClientMsgs)
	}},
	{"out_client_bytes", "Bytes sent to clients.", counter, func(v *Varz) float64 { return float64(v.OutClientBytes) }},

	{"slow_consumers", "Slow consumers detected.", counter, func(v *Varz) float64 { return float64(v.SlowConsumers) }},
	{"stale_connections", "Connections closed for not answering PING.", counter, func(v *Varz) float64 {
		return float64(v.StaleConnections)
	}},
	{"stalled_clients", "Producer stalls.", counter, func(v *Varz) float64 { return float64(v.StalledClients) }},

	{"cpu", "CPU usage in percent of one core.", gauge, func(v *Varz) float64 { return v.CPU }},
	{"mem", "Resident memory in bytes.", gauge, func(v *Varz) float64 { return float64(v.Memory) }},
	{"cores", "CPU cores.", gauge, func(v *Varz) float64 { return float64(v.Cores) }},
	{"gomaxprocs", "GOMAXPROCS of the server.", gauge, func(v *Varz) float64 { return float64(v.MaxProcs) }},

	{"max_connections", "Maximum client connections.", gauge, func(v *Varz) float64 {
		return float64(v.MaxConnections)
	}},
	{"max_payload", "Maximum message size in bytes.", gauge, func(v *Varz) float64 { return float64(v.MaxPayload) }},
	{"max_pending", "Maximum pending bytes per connection.", gauge, func(v *Varz) float64 {
		return float64(v.MaxPending)
	}},
	{"max_connect_line", "Maximum CONNECT line length in bytes.", gauge, func(v *Varz) float64 {
		return float64(v.MaxConnectLine)
	}},
	{"max_control_line", "Maximum protocol line length in bytes.", gauge, func(v *Varz) float64 {
		return float64(v.MaxControlLine)
	}},
	{"ping_interval", "Interval of PINGs in nanoseconds.", gauge, func(v *Varz) float64 {
		return float64(v.PingInterval)
	}},
	{"ping_max", "Maximum unanswered PINGs.", gauge, func(v *Varz) float64 { return float64(v.PingMax) }},
	{"write_deadline", "Write deadline in nanoseconds.", gauge, func(v *Varz) float64 {
		return float64(v.WriteDeadline)
	}},
	{"auth_timeout", "Authentication timeout in seconds.", gauge, func(v *Varz) float64 { return v.AuthTimeout }},
	{"tls_timeout", "TLS handshake timeout in seconds.", gauge, func(v *Varz) float64 { return v.TLSTimeout }},
	{"port", "Port for clients.", gauge, func(v *Varz) float64 { return float64(v.Port) }},
	{"http_port", "Port of HTTP monitoring as configured, 0 for none.", gauge, func(v *Varz) float64 {
		return float64(v.HTTPPort)
	}},
	{"https_port", "Port of HTTPS monitoring as configured, 0 for none.", gauge, func(v *Varz) float64 {
		return float64(v.HTTPSPort)
	}},
	{"proto", "Client protocol version.", gauge, func(v *Varz) float64 { return float64(v.Proto) }},
}

// connSums holds the totals of all open connections.
type connSums struct {
	connections, subscriptions                  int
	pending, inMsgs, inBytes, outMsgs, outBytes int64
}

func (m *Monitor) connSums() *connSums {
	sums := new(connSums)
	for c := range m.source.Broker.InspectConnections(broker.OpenPhase) {
		sums.connections++
		sums.subscriptions += c.Subscriptions
		sums.pending += c.Pending
		sums.inMsgs, sums.inBytes = sums.inMsgs+c.In.Messages, sums.inBytes+c.In.Bytes
		sums.outMsgs, sums.outBytes = sums.outMsgs+c.Out.Messages, sums.outBytes+c.Out.Bytes
	}
	return sums
}

// connzMetrics are the totals of the open connections. They fall when connections close, although dashboards expect the
// type counter.
var connzMetrics = []metric[*connSums]{
	{"num_connections", "Open connections.", gauge, func(s *connSums) float64 { return float64(s.connections) }},
	{"total", "Open connections.", gauge, func(s *connSums) float64 { return float64(s.connections) }},
	{"offset", "Always 0: the metrics cover all connections.", gauge, func(*connSums) float64 { return 0 }},
	{"limit", "Page size of /connz.", gauge, func(*connSums) float64 { return defaultLimit }},
	{"subscriptions", "Subscriptions of open connections.", gauge, func(s *connSums) float64 {
		return float64(s.subscriptions)
	}},
	{"pending_bytes", "Pending output bytes of open connections.", gauge, func(s *connSums) float64 {
		return float64(s.pending)
	}},
	{"in_msgs", "Messages received from open connections.", gauge, func(s *connSums) float64 {
		return float64(s.inMsgs)
	}},
	{"in_bytes", "Bytes received from open connections.", gauge, func(s *connSums) float64 {
		return float64(s.inBytes)
	}},
	{"out_msgs", "Messages sent to open connections.", gauge, func(s *connSums) float64 { return float64(s.outMsgs) }},
	{"out_bytes", "Bytes sent to open connections.", gauge, func(s *connSums) float64 { return float64(s.outBytes) }},
}

// subszMetrics are the metrics of subscriptions.
var subszMetrics = []metric[*Subsz]{
	{"num_subscriptions", "Subscriptions of all accounts.", gauge, func(s *Subsz) float64 {
		return float64(s.NumSubs)
	}},
	{"num_cache", "Entries in subject match caches.", gauge, func(s *Subsz) float64 { return float64(s.NumCache) }},
	{"num_inserts", "Subscriptions added since the start.", counter, func(s *Subsz) float64 {
		return float64(s.NumInserts)
	}},
	{"num_removes", "Subscriptions removed since the start.", counter, func(s *Subsz) float64 {
		return float64(s.NumRemoves)
	}},
	{"num_matches", "Subject lookups.", counter, func(s *Subsz) float64 { return float64(s.NumMatches) }},
	{"cache_hit_rate", "Cache hit rate of subject lookups, 0 to 1.", gauge, func(s *Subsz) float64 {
		return s.CacheHitRate
	}},
	{"max_fanout", "Maximum subscribers of a subject.", gauge, func(s *Subsz) float64 { return float64(s.MaxFanout) }},
	{"avg_fanout", "Average subscribers of a subject.", gauge, func(s *Subsz) float64 { return s.AvgFanout }},
	{"total", "Always 0: no subscriptions are listed.", gauge, func(s *Subsz) float64 { return float64(s.Total) }},
	{"offset", "Always 0: the metrics cover all subscriptions.", gauge, func(s *Subsz) float64 {
		return float64(s.Offset)
	}},
	{"limit", "Page size of /subsz.", gauge, func(s *Subsz) float64 { return float64(s.Limit) }},
}

var routezMetrics = []metric[*Routez]{
	{"num_routes", "Route connections.", gauge, func(r *Routez) float64 { return float64(r.NumRoutes) }},
}

var leafzMetrics = []metric[*Leafz]{
	{"conn_nodes_total", "Leaf node connections.", gauge, func(l *Leafz) float64 { return float64(l.NumLeafs) }},
}

// accstatzMetrics are the metrics of each account.
var accstatzMetrics = []metric[*AccountStat]{
	{"current_connections", "Current client connections.", gauge, func(a *AccountStat) float64 {
		return float64(a.Conns)
	}},
	{"total_connections", "Client and leaf node connections.", gauge, func(a *AccountStat) float64 {
		return float64(a.TotalConns)
	}},
	{"leaf_nodes", "Leaf node connections.", gauge, func(a *AccountStat) float64 { return float64(a.LeafNodes) }},
	{"subscriptions", "Subscriptions.", gauge, func(a *AccountStat) float64 { return float64(a.NumSubs) }},
	{"sent_messages", "Messages sent to connections.", counter, func(a *AccountStat) float64 {
		return float64(a.Sent.Msgs)
	}},
	{"sent_bytes", "Bytes sent to connections.", counter, func(a *AccountStat) float64 {
		return float64(a.Sent.Bytes)
	}},
	{"received_messages", "Messages received from connections.", counter, func(a *AccountStat) float64 {
		return float64(a.Received.Msgs)
	}},
	{"received_bytes", "Bytes received from connections.", counter, func(a *AccountStat) float64 {
		return float64(a.Received.Bytes)
	}},
	{"slow_consumers", "Slow consumers detected.", counter, func(a *AccountStat) float64 {
		return float64(a.SlowConsumers)
	}},
}
