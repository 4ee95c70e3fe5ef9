package daemon

import (
	"math"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/store"
)

// streamsShown is what JetStream does, as monitoring shows it; nil while it is off.
func (s *server) streamsShown(o monitor.JszOptions) *monitor.Streams {
	js := s.jetstream.Load()
	if js == nil {
		return nil
	}
	settings := js.InForce()
	shown := &monitor.Streams{
		Config: jetStreamConfig(s.inForce.Load().options, &settings),
		Limits: monitor.JetStreamLimits{
			MaxRequestBatch: settings.MaxRequestBatch, MaxAckPending: settings.MaxAckPending,
			MaxDuplicates: settings.MaxWindow, DefaultMaxConsumers: settings.MaxConsumers,
		},
	}
	reports := js.Report(jetstream.Detail{Streams: o.Streams, Consumers: o.Consumers, Hidden: o.DirectConsumers, Configurations: o.Config})
	stats := &shown.Stats
	for i := range reports {
		r := &reports[i]
		u := &r.Usage
		stats.Memory += u.Memory
		stats.Storage += u.Storage
		stats.ReservedMemory += u.ReservedMemory
		stats.ReservedStorage += u.ReservedStorage
		shown.Streams += u.Streams
		shown.Consumers += u.Consumers
		shown.Messages += r.Messages
		shown.Accounts = append(shown.Accounts, s.accountShown(r))
	}
	stats.Accounts, stats.API = len(reports), callsShown(js.Calls())
	return shown
}

func (s *server) accountShown(r *jetstream.AccountReport) monitor.AccountStreams {
	a := monitor.AccountStreams{Name: r.Name, ID: r.Name}
	if state, known := s.broker.InspectAccount(r.Name); known && state.Label != "" {
		a.Name = state.Label
	}
	a.Memory, a.Storage = r.Usage.Memory, r.Usage.Storage
	a.ReservedMemory, a.ReservedStorage = reserved(r.Usage.Limits.MaxMemory), reserved(r.Usage.Limits.MaxStorage)
	a.API = callsShown(r.Calls)
	if len(r.Streams) > 0 {
		a.Streams = r.Streams
	}
	return a
}

// reserved is a limit as what is set aside for an account: all there is if it has none.
func reserved(limit int64) uint64 {
	if limit < 0 {
		return math.MaxUint64
	}
	return uint64(limit)
}

func callsShown(c api.Calls) monitor.JetStreamAPIStats {
	return monitor.JetStreamAPIStats{Level: c.Level, Total: c.Total, Errors: c.Errors}
}

func jetStreamConfig(o *config.Options, settings *jetstream.Settings) monitor.JetStreamConfig {
	c := monitor.JetStreamConfig{
		MaxMemory: settings.MaxMemory, MaxStore: settings.MaxFile, StoreDir: store.Directory(o), Strict: !settings.Lax, CompressOK: true,
		SyncAlways: true,
	}
	if j := o.JetStream; j != nil {
		c.Domain, c.UniqueTag = j.Domain, j.UniqueTag
		if j.SyncsSeldom() {
			c.SyncInterval, c.SyncAlways = j.Sync.Interval, false
		}
	}
	return c
}

// queuesShown are the queues of requests about streams, as monitoring shows them.
func (s *server) queuesShown() map[string]monitor.IPQueue {
	shown := make(map[string]monitor.IPQueue)
	if js := s.jetstream.Load(); js != nil {
		for name, q := range js.Queues() {
			shown[name] = monitor.IPQueue{Pending: q.Waiting, InProgress: q.Working}
		}
	}
	return shown
}

// streamComplaints tells what is wrong with streams, and false while JetStream is off.
func (s *server) streamComplaints(o monitor.HealthzOptions) ([]monitor.HealthError, bool) {
	js := s.jetstream.Load()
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
		all = append(all, monitor.HealthError{Type: kind, Account: c.Account, Stream: c.Stream, Consumer: c.Consumer, Error: c.Text, Missing: c.Missing, Warning: c.Warning})
	}
	return all, true
}
