package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

// metaMetrics describe the meta group of a JetStream cluster.
var metaMetrics = []metric[*report.Meta]{
	{"has_leader", "1 if the meta group has a leader, otherwise 0.", gauge,
		func(m *report.Meta) float64 { return boolValue(m.Leader != "") }},
	{"cluster_size", "Voting servers of the meta group.", gauge,
		func(m *report.Meta) float64 { return float64(m.Size) }},
	{"offline_peers", "Servers of the meta group that are offline.", gauge, func(m *report.Meta) (n float64) {
		for _, peer := range m.Replicas {
			n += boolValue(peer.Offline)
		}
		return n
	}},
	{"led_streams", "Streams that this server leads.", gauge,
		func(m *report.Meta) float64 { return float64(m.LedStreams) }},
}

// replicationCollector has the metrics of a JetStream cluster. Their number does not grow with the streams.
type replicationCollector struct {
	meta         []described[*report.Meta]
	streams, lag count
}

func newReplicationCollector() replicationCollector {
	return replicationCollector{
		meta:    describe("jsz_meta", metaMetrics),
		streams: newCount("jsz", "streams", "Streams with a copy on this server.", gauge, "status"),
		lag: newCount("jsz", "replica_lag", "Entries that a peer lacks, in all streams that this server leads.",
			gauge, "peer"),
	}
}

func (c *replicationCollector) collectStreams(to chan<- prometheus.Metric, streams []StreamStats, id string) {
	byStatus := map[string]uint64{streamOK: 0, streamDegraded: 0, streamLeaderless: 0}
	lags := make(map[string]uint64)
	for i := range streams {
		s := &streams[i]
		byStatus[s.status()]++
		for _, peer := range s.Replicas {
			if !s.Follower {
				lags[peer.Name] += peer.Lag
			}
		}
	}
	c.streams.collectEach(to, byStatus, id)
	c.lag.collectEach(to, lags, id)
}
