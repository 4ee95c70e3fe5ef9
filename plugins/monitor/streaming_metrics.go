package monitor

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
)

// streamingNamespace begins the names of the NATS Streaming metrics, as in prometheus-nats-exporter.
const streamingNamespace = "nss"

var streamingServerMetrics = []metric[*monitoring.Status]{
	{"msgs_total", "Messages stored.", prometheus.GaugeValue,
		func(s *monitoring.Status) float64 { return float64(s.Messages) }},
	{"bytes_total", "Bytes stored.", prometheus.GaugeValue,
		func(s *monitoring.Status) float64 { return float64(s.Bytes) }},
	{"msgs_in", "Messages received from publishers.", prometheus.CounterValue,
		func(s *monitoring.Status) float64 { return float64(s.InMessages) }},
	{"bytes_in", "Bytes received from publishers.", prometheus.CounterValue,
		func(s *monitoring.Status) float64 { return float64(s.InBytes) }},
	{"msgs_out", "Messages delivered, redeliveries included.", prometheus.CounterValue,
		func(s *monitoring.Status) float64 { return float64(s.OutMessages) }},
	{"bytes_out", "Bytes delivered, redeliveries included.", prometheus.CounterValue,
		func(s *monitoring.Status) float64 { return float64(s.OutBytes) }},
	{"channels", "Channels.", prometheus.GaugeValue,
		func(s *monitoring.Status) float64 { return float64(s.Channels) }},
	{"subscriptions", "Subscriptions, offline durables included.", prometheus.GaugeValue,
		func(s *monitoring.Status) float64 { return float64(s.Subscriptions) }},
	{"clients", "Connected clients.", prometheus.GaugeValue,
		func(s *monitoring.Status) float64 { return float64(s.Clients) }},
	{"active", "1 on the active server of a fault tolerance group, otherwise 0.", prometheus.GaugeValue,
		func(s *monitoring.Status) float64 {
			if s.State == monitoring.FTActive {
				return 1
			}
			return 0
		}},
}

var streamingInfoMetrics = []metric[*monitoring.Status]{
	{"info", "Always 1; the values are in the labels.", prometheus.GaugeValue,
		func(*monitoring.Status) float64 { return 1 }},
}

var streamingChannelMetrics = []metric[*monitoring.ChannelStatus]{
	{"msgs_total", "Messages in the channel.", prometheus.GaugeValue,
		func(c *monitoring.ChannelStatus) float64 { return float64(c.Messages) }},
	{"bytes_total", "Bytes in the channel.", prometheus.GaugeValue,
		func(c *monitoring.ChannelStatus) float64 { return float64(c.Bytes) }},
	{"last_seq", "Last sequence of the channel.", prometheus.GaugeValue,
		func(c *monitoring.ChannelStatus) float64 { return float64(c.LastSequence) }},
}

var streamingSubscriptionMetrics = []metric[*monitoring.SubscriptionStatus]{
	{"subs_last_sent", "Last sequence sent to the subscription.", prometheus.GaugeValue,
		func(s *monitoring.SubscriptionStatus) float64 { return float64(s.LastSent) }},
	{"subs_pending_count", "Messages that wait for an acknowledgement.", prometheus.GaugeValue,
		func(s *monitoring.SubscriptionStatus) float64 { return float64(s.PendingCount) }},
	{"subs_max_inflight", "Limit of unacknowledged messages.", prometheus.GaugeValue,
		func(s *monitoring.SubscriptionStatus) float64 { return float64(s.MaxInFlight) }},
}

// streamingCollector is the prometheus.Collector of NATS Streaming.
type streamingCollector struct {
	source        func() StreamingServer // may be nil
	server, info  []described[*monitoring.Status]
	channels      []described[*monitoring.ChannelStatus]
	subscriptions []described[*monitoring.SubscriptionStatus]
}

func newStreamingCollector(m *Monitor) *streamingCollector {
	return &streamingCollector{
		source: m.source.Streaming,
		server: describeIn(streamingNamespace, "server", streamingServerMetrics, nil),
		info: describeIn(streamingNamespace, "server", streamingInfoMetrics,
			[]string{"cluster_id", "version", "state", "role"}),
		channels: describeIn(streamingNamespace, "chan", streamingChannelMetrics, []string{"server_role", "channel"}),
		subscriptions: describeIn(streamingNamespace, "chan", streamingSubscriptionMetrics, []string{
			"server_role", "channel", "client_id", "inbox", "queue_name", "is_durable", "is_offline", "durable_name",
		}),
	}
}

// Describe implements prometheus.Collector. It describes nothing, which makes the collector unchecked.
func (*streamingCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *streamingCollector) Collect(to chan<- prometheus.Metric) {
	if c.source == nil {
		return
	}
	server := c.source()
	if server == nil {
		return
	}
	s := server.Status()
	collect(to, c.server, &s, s.ServerID)
	collect(to, c.info, &s, s.ServerID, s.ClusterID, buildinfo.StreamingVersion, string(s.State), s.Role)
	for _, channel := range server.Channels(true) {
		collect(to, c.channels, &channel, s.ServerID, s.Role, channel.Name)
		for _, sub := range channel.Subscriptions {
			collect(to, c.subscriptions, &sub, s.ServerID, s.Role, channel.Name, sub.ClientID, sub.Inbox, sub.QueueName,
				strconv.FormatBool(sub.IsDurable), strconv.FormatBool(sub.IsOffline), sub.DurableName)
		}
	}
}
