package monitor

import (
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// The metrics of single connections, with the names, labels and units of prometheus-nats-exporter.

func milliseconds[D ~int64](d D) int64 { return time.Duration(d).Milliseconds() }

var clientLabels = []string{
	"cid", "kind", "type", "ip", "port", "name", "name_tag", "account", "account_id", "lang", "version",
	"tls_version", "tls_cipher_suite",
}

var clientTimeMetrics = []metric[*ConnInfo]{
	gaugeOf("start", "When the connection began, in Unix milliseconds.",
		func(c *ConnInfo) int64 { return c.Start.UnixMilli() }),
	gaugeOf("last_activity", "When the connection was last active, in Unix milliseconds.",
		func(c *ConnInfo) int64 { return c.LastActivity.UnixMilli() }),
	gaugeOf("rtt", "Round-trip time in microseconds.",
		func(c *ConnInfo) int64 { return time.Duration(c.RTT).Microseconds() }),
	gaugeOf("uptime", "Age of the connection in milliseconds.",
		func(c *ConnInfo) int64 { return milliseconds(c.Uptime) }),
	gaugeOf("idle", "Milliseconds since the last activity.", func(c *ConnInfo) int64 { return milliseconds(c.Idle) }),
}

// clientMetrics returns the metrics of one client. Its traffic has the same names as the sums over all clients.
func clientMetrics() []metric[*ConnInfo] {
	all := slices.Clone(clientTimeMetrics)
	for _, m := range connzMetrics {
		if slices.Contains([]string{"num_connections", "total", "offset", "limit"}, m.name) {
			continue
		}
		all = append(all, gaugeOf(m.name, m.help, func(c *ConnInfo) float64 {
			return m.value(&connSums{
				subscriptions: int(c.Subscriptions), pending: c.PendingBytes,
				inMsgs: c.InMsgs, inBytes: c.InBytes, outMsgs: c.OutMsgs, outBytes: c.OutBytes,
			})
		}))
	}
	return all
}

// collectClients sends the series of the oldest clients.
func (c *collector) collectClients(to chan<- prometheus.Metric, limit int64, id string) {
	if limit <= 0 {
		return
	}
	z, _ := c.monitor.Connz(ConnzOptions{Username: true, Limit: int(min(limit, math.MaxInt32))}) // valid options
	for i := range z.Conns {
		conn := &z.Conns[i]
		ip, _ := conn.IP.MarshalText() // empty for a client in the same process
		collect(to, c.clients, conn, id, strconv.FormatUint(conn.ID, 10), conn.Kind, conn.Type, string(ip),
			strconv.Itoa(conn.Port), conn.Name, conn.NameTag, conn.Account, conn.Account, conn.Lang, conn.Version,
			conn.TLSVersion, conn.TLSCipher)
		c.denials.collectConn(to, conn, id)
	}
}

var gatewayConnLabels = []string{"gateway_name", "cid", "remote_gateway_name"}

// gatewayConnMetrics follow "outbound_gateway_" and "inbound_gateway_".
var gatewayConnMetrics = []metric[RemoteGateway]{
	gaugeOf("configured", "1 if the cluster is in the configuration.",
		func(g RemoteGateway) float64 { return boolValue(g.Configured) }),
	gaugeOf("conn_start_time_seconds", "When the connection began, in Unix seconds.",
		func(g RemoteGateway) int64 { return g.Connection.Start.Unix() }),
	gaugeOf("conn_last_activity_seconds", "When the connection was last active, in Unix seconds.",
		func(g RemoteGateway) int64 { return g.Connection.LastActivity.Unix() }),
	gaugeOf("conn_uptime_seconds", "Age of the connection.",
		func(g RemoteGateway) float64 { return time.Duration(g.Connection.Uptime).Seconds() }),
	gaugeOf("conn_idle_seconds", "Time since the last activity.",
		func(g RemoteGateway) float64 { return time.Duration(g.Connection.Idle).Seconds() }),
	gaugeOf("conn_rtt", "Round-trip time in seconds.",
		func(g RemoteGateway) float64 { return time.Duration(g.Connection.RTT).Seconds() }),
	gaugeOf("conn_pending_bytes", "Pending output bytes.",
		func(g RemoteGateway) int64 { return g.Connection.PendingBytes }),
	gaugeOf("conn_in_msgs", "Messages received.", func(g RemoteGateway) int64 { return g.Connection.InMsgs }),
	gaugeOf("conn_in_bytes", "Bytes received.", func(g RemoteGateway) int64 { return g.Connection.InBytes }),
	gaugeOf("conn_out_msgs", "Messages sent.", func(g RemoteGateway) int64 { return g.Connection.OutMsgs }),
	gaugeOf("conn_out_bytes", "Bytes sent.", func(g RemoteGateway) int64 { return g.Connection.OutBytes }),
	gaugeOf("conn_subscriptions", "Subscriptions.",
		func(g RemoteGateway) int64 { return int64(g.Connection.Subscriptions) }),
}

func (c *collector) collectGatewayConns(to chan<- prometheus.Metric) {
	z := c.monitor.Gatewayz()
	send := func(metrics []described[RemoteGateway], cluster string, g RemoteGateway) {
		collect(to, metrics, g, z.ServerID, z.Name, strconv.FormatUint(g.Connection.ID, 10), cluster)
	}
	for cluster, g := range z.Outbound {
		send(c.outbound, cluster, g)
	}
	for cluster, all := range z.Inbound {
		for _, g := range all {
			send(c.inbound, cluster, g)
		}
	}
}
