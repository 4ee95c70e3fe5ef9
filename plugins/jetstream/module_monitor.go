package jetstream

import (
	"math"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// jsz returns the data for /jsz, or nil while JetStream is disabled.
func (s *moduleService) jsz(o monitor.JszOptions) *monitor.Streams {
	js := s.running.Load()
	if js == nil {
		return nil
	}
	report := s.describeSettings(js)
	reports := js.Report(Detail{
		Streams: o.Streams, Consumers: o.Consumers, Hidden: o.DirectConsumers, Configurations: o.Config,
		RaftGroups: o.Raft, LeadersOnly: o.StreamLeaderOnly,
	})
	stats := &report.Stats
	for i := range reports {
		r := &reports[i]
		u := &r.Usage
		stats.Memory += u.Memory
		stats.Storage += u.Storage
		stats.ReservedMemory += u.ReservedMemory
		stats.ReservedStorage += u.ReservedStorage
		report.Streams += u.Streams
		report.Consumers += u.Consumers
		report.Messages += r.Messages
		clearFollowerBacklogs(r.Streams, s.Broker().Name())
		report.Accounts = append(report.Accounts, s.accountStats(r))
	}
	stats.Accounts, stats.API = len(reports), apiStats(js.Calls())
	if report.Meta = js.MetaReport(); report.Meta != nil {
		stats.HAAssets = report.Meta.Groups
	}
	return report
}

// clearFollowerBacklogs leaves num_pending to the leader, as nats-server does: tools add it up over all servers.
func clearFollowerBacklogs(streams []StreamReport, server string) {
	for i := range streams {
		if s := &streams[i]; s.isFollower(server) {
			for _, c := range s.Consumers {
				c.NumPending = 0
			}
		}
	}
}

// totals returns the data for /varz and STATSZ, or nil while JetStream is disabled.
func (s *moduleService) totals() *monitor.Streams {
	js := s.running.Load()
	if js == nil {
		return nil
	}
	report, t := s.describeSettings(js), js.Totals()
	report.Meta = t.Meta
	report.Stats = monitor.JetStreamStats{
		Memory: t.Memory, Storage: t.Storage, ReservedMemory: t.ReservedMemory, ReservedStorage: t.ReservedStorage,
		Accounts: t.Accounts, API: apiStats(js.Calls()),
	}
	if t.Meta != nil {
		report.Stats.HAAssets = t.Meta.Groups
	}
	return report
}

// describeSettings returns a report that has only the configuration and the limits.
func (s *moduleService) describeSettings(js *JetStream) *monitor.Streams {
	o, settings := s.Options(), js.CurrentSettings()
	report := &monitor.Streams{
		Config: jetStreamConfig(o, &settings),
		Limits: monitor.JetStreamLimits{
			MaxRequestBatch: settings.MaxRequestBatch, MaxAckPending: settings.MaxAckPending,
			MaxDuplicates: settings.MaxWindow, DefaultMaxConsumers: settings.MaxConsumers,
		},
	}
	if j := o.JetStream; j != nil && j.Limits != nil {
		report.Limits.MaxHAAssets = int(j.Limits.MaxHAAssets)
	}
	return report
}

// raftGroups returns the data for /raftz, or nil unless JetStream is clustered.
func (s *moduleService) raftGroups(account, group string) report.RaftGroups {
	if js := s.running.Load(); js != nil {
		return js.RaftGroups(account, group)
	}
	return nil
}

func (s *moduleService) accountStats(r *AccountReport) monitor.AccountStreams {
	a := monitor.AccountStreams{Name: r.Name, ID: r.Name}
	if state, known := s.Broker().InspectAccount(r.Name); known && state.Label != "" {
		a.Name = state.Label
	}
	a.Memory, a.Storage = r.Usage.Memory, r.Usage.Storage
	a.ReservedMemory = reservedBytes(r.Usage.Limits.MaxMemory)
	a.ReservedStorage = reservedBytes(r.Usage.Limits.MaxStorage)
	a.API = apiStats(r.Calls)
	if len(r.Streams) > 0 {
		a.Streams = r.Streams
	}
	return a
}

// reservedBytes returns an account's limit as /jsz reports it: the largest value means unlimited.
func reservedBytes(limit int64) uint64 {
	if limit < 0 {
		return math.MaxUint64
	}
	return uint64(limit)
}

func apiStats(c api.Calls) monitor.JetStreamAPIStats {
	return monitor.JetStreamAPIStats{Level: c.Level, Total: c.Total, Errors: c.Errors}
}

func jetStreamConfig(o *config.Options, settings *Settings) monitor.JetStreamConfig {
	c := monitor.JetStreamConfig{
		MaxMemory: settings.MaxMemory, MaxStore: settings.MaxFile, StoreDir: store.Directory(o),
		Strict: !settings.Lax, CompressOK: true, SyncAlways: true,
	}
	if j := o.JetStream; j != nil {
		c.Domain, c.UniqueTag = j.Domain, j.UniqueTag
		if j.SyncsSeldom() {
			c.SyncInterval, c.SyncAlways = j.Sync.Interval, false
		}
	}
	return c
}

// queueStats returns the lengths of the API request queues.
func (s *moduleService) queueStats() map[string]monitor.IPQueue {
	report := make(map[string]monitor.IPQueue)
	if js := s.running.Load(); js != nil {
		for name, q := range js.Queues() {
			report[name] = monitor.IPQueue{Pending: q.Waiting, InProgress: q.Working}
		}
	}
	return report
}

// health returns the failed health checks, and false while JetStream is not running.
func (s *moduleService) health(o monitor.HealthzOptions) ([]monitor.HealthError, bool) {
	if waiting := s.importWaiting(); waiting != "" {
		return []monitor.HealthError{{Type: monitor.HealthJetStream, Error: waiting}}, true
	}
	js := s.running.Load()
	if js == nil {
		return nil, false
	}
	var all []monitor.HealthError
	for _, c := range js.Health(o.Account, o.Stream, o.Consumer) {
		kind := monitor.HealthAccount
		switch {
		case c.Account == "":
			kind = monitor.HealthJetStream
		case c.Consumer != "":
			kind = monitor.HealthConsumer
		case c.Stream != "":
			kind = monitor.HealthStream
		}
		all = append(all, monitor.HealthError{
			Type: kind, Account: c.Account, Stream: c.Stream, Consumer: c.Consumer,
			Error: c.Text, Missing: c.Missing, Warning: c.Warning, Advice: c.Advice,
		})
	}
	return all, true
}
