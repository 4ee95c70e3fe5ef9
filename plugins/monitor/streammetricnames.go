package monitor

import "time"

// The names and labels in this file are those of prometheus-nats-exporter 0.20 with -varz and -jsz=all. It exports all
// of them as gauges.

const streamNamespace = "jetstream"

// Each level has the labels of the levels above it, then these. Labels about clustering have the values of a single
// server.
var (
	serverLabels   = []string{"server_name", "cluster", "domain", "meta_leader", "is_meta_leader"}
	accountLabels  = []string{"account", "account_name", "account_id"}
	streamLabels   = []string{"stream_name", "stream_leader", "is_stream_leader", "stream_raft_group"}
	consumerLabels = []string{"consumer_name", "consumer_leader", "is_consumer_leader", "consumer_desc"}
	sourceLabels   = []string{"source_name", "source_api", "source_deliver"}
	mirrorLabels   = []string{"mirror_name", "mirror_api", "mirror_deliver"}
)

// gaugeOf makes a gauge of any numeric field.
func gaugeOf[D any, N ~int | ~int64 | ~uint64 | ~float64](name, help string, value func(D) N) metric[D] {
	return metric[D]{name, help, gauge, func(d D) float64 { return float64(value(d)) }}
}

var jetStreamVarzMetrics = []metric[*Streams]{
	gaugeOf("config_max_memory", "Limit of memory storage in bytes.",
		func(s *Streams) int64 { return s.Config.MaxMemory }),
	gaugeOf("config_max_storage", "Limit of file storage in bytes.",
		func(s *Streams) int64 { return s.Config.MaxStore }),
	gaugeOf("config_sync_interval", "Nanoseconds between syncs to disk; 0 if every write is synced.",
		func(s *Streams) time.Duration { return s.Config.SyncInterval }),
	gaugeOf("stats_memory", "Memory storage in use, in bytes.", func(s *Streams) uint64 { return s.Stats.Memory }),
	gaugeOf("stats_storage", "File storage in use, in bytes.", func(s *Streams) uint64 { return s.Stats.Storage }),
	gaugeOf("stats_reserved_memory", "Memory storage reserved by streams, in bytes.",
		func(s *Streams) uint64 { return s.Stats.ReservedMemory }),
	gaugeOf("stats_reserved_storage", "File storage reserved by streams, in bytes.",
		func(s *Streams) uint64 { return s.Stats.ReservedStorage }),
	gaugeOf("stats_accounts", "Accounts with JetStream.", func(s *Streams) int { return s.Stats.Accounts }),
	gaugeOf("stats_ha_assets", "Raft groups of JetStream.", func(s *Streams) int { return s.Stats.HAAssets }),
	gaugeOf("stats_api_total", "API requests answered.", func(s *Streams) uint64 { return s.Stats.API.Total }),
	gaugeOf("stats_api_errors", "API requests that failed.", func(s *Streams) uint64 { return s.Stats.API.Errors }),
}

var disabledMetric = gaugeOf("jetstream_disabled", "1 if JetStream is off, otherwise 0.", func(off bool) int {
	if off {
		return 1
	}
	return 0
})

var jetStreamServerMetrics = []metric[*Streams]{
	gaugeOf("total_streams", "Streams of all accounts.", func(s *Streams) int { return s.Streams }),
	gaugeOf("total_consumers", "Consumers of all streams.", func(s *Streams) int { return s.Consumers }),
	gaugeOf("total_messages", "Messages in all streams.", func(s *Streams) uint64 { return s.Messages }),
	gaugeOf("total_message_bytes", "Bytes in all streams.",
		func(s *Streams) uint64 { return s.Stats.Memory + s.Stats.Storage }),
	gaugeOf("max_memory", "Limit of memory storage in bytes.", func(s *Streams) int64 { return s.Config.MaxMemory }),
	gaugeOf("max_storage", "Limit of file storage in bytes.", func(s *Streams) int64 { return s.Config.MaxStore }),
}

var jetStreamAccountMetrics = []metric[*AccountStreams]{
	gaugeOf("max_memory", "Limit of memory storage in bytes.",
		func(a *AccountStreams) uint64 { return a.ReservedMemory }),
	gaugeOf("max_storage", "Limit of file storage in bytes.",
		func(a *AccountStreams) uint64 { return a.ReservedStorage }),
	gaugeOf("memory_used", "Memory storage in use, in bytes.", func(a *AccountStreams) uint64 { return a.Memory }),
	gaugeOf("storage_used", "File storage in use, in bytes.", func(a *AccountStreams) uint64 { return a.Storage }),
}

var streamMetrics = []metric[*StreamStats]{
	gaugeOf("total_messages", "Messages in the stream.", func(s *StreamStats) uint64 { return s.Messages }),
	gaugeOf("total_bytes", "Bytes in the stream.", func(s *StreamStats) uint64 { return s.Bytes }),
	gaugeOf("limit_messages", "Limit of messages; -1 is none.", func(s *StreamStats) int64 { return s.MaxMessages }),
	gaugeOf("limit_bytes", "Limit of bytes; -1 is none.", func(s *StreamStats) int64 { return s.MaxBytes }),
	gaugeOf("first_seq", "Sequence of the first message.", func(s *StreamStats) uint64 { return s.FirstSeq }),
	gaugeOf("last_seq", "Sequence of the last message.", func(s *StreamStats) uint64 { return s.LastSeq }),
	gaugeOf("consumer_count", "Consumers of the stream.", func(s *StreamStats) int { return len(s.Consumers) }),
	gaugeOf("subject_count", "Subjects that have messages.", func(s *StreamStats) int { return s.Subjects }),
}

// upstreamMetrics follow "source_" and "mirror_".
var upstreamMetrics = []metric[*SourceStats]{
	gaugeOf("lag", "Messages not yet copied from the upstream.", func(s *SourceStats) uint64 { return s.Lag }),
	gaugeOf("active_duration_ns", "Nanoseconds since the last contact with the upstream; -1 before the first.",
		func(s *SourceStats) time.Duration { return s.Active }),
}

var consumerMetrics = []metric[*ConsumerStats]{
	gaugeOf("delivered_consumer_seq", "Consumer sequence of the last delivery.",
		func(c *ConsumerStats) uint64 { return c.DeliveredConsumerSeq }),
	gaugeOf("delivered_stream_seq", "Highest stream sequence delivered.",
		func(c *ConsumerStats) uint64 { return c.DeliveredStreamSeq }),
	gaugeOf("ack_floor_consumer_seq", "Consumer sequence up to which all is acknowledged.",
		func(c *ConsumerStats) uint64 { return c.AckFloorConsumerSeq }),
	gaugeOf("ack_floor_stream_seq", "Stream sequence up to which all is acknowledged.",
		func(c *ConsumerStats) uint64 { return c.AckFloorStreamSeq }),
	gaugeOf("num_ack_pending", "Messages delivered and not acknowledged.",
		func(c *ConsumerStats) int { return c.AckPending }),
	gaugeOf("num_redelivered", "Unacknowledged messages that were delivered more than once.",
		func(c *ConsumerStats) int { return c.Redelivered }),
	gaugeOf("num_waiting", "Waiting pull requests.", func(c *ConsumerStats) int { return c.Waiting }),
	gaugeOf("num_pending", "Messages not yet delivered; 0 on a follower.",
		func(c *ConsumerStats) uint64 { return c.Pending }),
}

// These two exist once the event has happened.
var (
	lastDeliveryMetric = gaugeOf("last_delivery_seconds", "Seconds since the last delivery.", time.Duration.Seconds)
	lastAckMetric      = gaugeOf("last_ack_seconds", "Seconds since the last acknowledgement.", time.Duration.Seconds)
)

// selectionMetrics are Trellis's own, and exist for the consumers with a filter, a transform or order per key.
var selectionMetrics = []metric[selectionSample]{
	gaugeOf("passed_over", "Messages that the consumer's filter or transform has left out.",
		func(s selectionSample) uint64 { return s.PassedOver }),
	gaugeOf("filter_failures", "Messages on which the consumer's filter has failed.",
		func(s selectionSample) uint64 { return s.FilterFailures }),
	gaugeOf("held_back", "Messages that wait for an earlier one with the same key.",
		func(s selectionSample) int { return s.HeldBack }),
	gaugeOf("blocked_keys", "Keys with an unacknowledged message and others behind it.",
		func(s selectionSample) int { return s.BlockedKeys }),
	gaugeOf("oldest_blocked_stream_seq", "Stream sequence of the oldest message that blocks a key, or 0.",
		func(s selectionSample) uint64 { return s.OldestBlockedSeq }),
	gaugeOf("oldest_blocked_seconds", "Age of the oldest message that blocks a key, or 0.", selectionSample.oldestAge),
	gaugeOf("stalled", "1 while the consumer cannot deliver, for example because its transform is missing.",
		func(s selectionSample) float64 { return boolValue(s.Stalled) }),
}

type selectionSample struct {
	*SelectionStats
	now time.Time
}

func (s selectionSample) oldestAge() float64 {
	if s.OldestBlockedTime.IsZero() {
		return 0
	}
	return s.now.Sub(s.OldestBlockedTime).Seconds()
}

// omittedMetric is Trellis's own.
var omittedMetric = gaugeOf("omitted", "Accounts, streams, consumers or sources that have no series in this scrape.",
	func(n int) int { return n })
