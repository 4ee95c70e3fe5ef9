package jetstream

import (
	"strings"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/monitor"
)

// streamStats returns all streams for /metrics, /streamz and /consumerz, ordered by account and name.
func (s *moduleService) streamStats() []monitor.StreamStats {
	js := s.running.Load()
	if js == nil {
		return nil
	}
	var all []monitor.StreamStats
	for _, account := range js.Report(Detail{Streams: true, Consumers: true, Configurations: true}) {
		for i := range account.Streams {
			all = append(all, streamStatsOf(s.Broker().Name(), account.Name, &account.Streams[i]))
		}
	}
	return all
}

func streamStatsOf(server, account string, r *StreamReport) monitor.StreamStats {
	stats := monitor.StreamStats{
		Account: account, Name: r.Name, Messages: r.State.Messages, Bytes: r.State.Bytes,
		MaxMessages: r.Config.MaxMsgs, MaxBytes: r.Config.MaxBytes,
		FirstSeq: r.State.FirstSeq, LastSeq: r.State.LastSeq, Subjects: r.State.NumSubjects,
		SubjectFilters: r.Config.Subjects, Storage: r.Config.Storage.String(), Retention: r.Config.Retention.String(),
		Store: r.Store, Driver: r.Driver,
	}
	if c := r.Cluster; c.Group != nil {
		stats.Leader, stats.RaftGroup, stats.Follower = c.Leader, c.RaftGroup, r.isFollower(server)
		stats.Replicas = c.Replicas
	}
	if r.Mirror != nil {
		stats.Mirror = new(sourceStatsOf(r.Mirror))
	}
	for _, source := range r.Sources {
		stats.Sources = append(stats.Sources, sourceStatsOf(source))
	}
	for _, c := range r.Consumers {
		stats.Consumers = append(stats.Consumers, monitor.ConsumerStats{
			Name: c.Name, Description: c.Config.Description, Durable: c.Config.Durable != "",
			Push: c.Config.Push(), Filter: strings.Join(c.Config.Filters(), " "),
			DeliveredConsumerSeq: c.Delivered.Consumer, DeliveredStreamSeq: c.Delivered.Stream,
			AckFloorConsumerSeq: c.AckFloor.Consumer, AckFloorStreamSeq: c.AckFloor.Stream,
			AckPending: c.NumAckPending, Redelivered: c.NumRedelivered, Waiting: c.NumWaiting, Pending: c.NumPending,
			LastDelivery: c.Delivered.LastActive, LastAck: c.AckFloor.LastActive,
			Selection:  selectionStatsOf(c.Selection),
			MaxDeliver: c.Config.MaxDeliver, MaxAckPending: c.Config.MaxAckPending, AckWait: c.Config.AckWait,
			DeadLetter: c.Config.Metadata[metakey.DeadLetter],
		})
		if c.Paused {
			stats.Consumers[len(stats.Consumers)-1].PausedUntil = c.Config.PauseUntil
		}
	}
	return stats
}

func selectionStatsOf(info *api.SelectionInfo) *monitor.SelectionStats {
	if info == nil {
		return nil
	}
	return &monitor.SelectionStats{
		PassedOver: info.PassedOver, FilterFailures: info.FilterFailures, HeldBack: info.HeldBack,
		BlockedKeys: info.BlockedKeys, OldestBlockedSeq: info.OldestSeq, OldestBlockedTime: info.OldestTime,
		Stalled: info.Stalled != "",
	}
}

func sourceStatsOf(info *api.SourceInfo) monitor.SourceStats {
	stats := monitor.SourceStats{Name: info.Name, Lag: info.Lag, Active: info.Active}
	if e := info.External; e != nil {
		stats.APIPrefix, stats.DeliverPrefix = e.APIPrefix, e.DeliverPrefix
	}
	return stats
}
