package jetstream

import (
	"errors"
	"time"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

// Detail selects what a report contains besides totals. Consumers implies Streams.
type Detail struct {
	Streams, Consumers bool
	Hidden             bool // also the direct consumers of mirrors and sources
	Configurations     bool
	// In a cluster, RaftGroups adds the names of groups, and LeadersOnly omits the streams that other servers lead.
	RaftGroups, LeadersOnly bool
}

// AccountReport describes an account's use of JetStream.
type AccountReport struct {
	Name     string
	Usage    api.Usage
	Calls    api.Calls
	Messages uint64
	Streams  []StreamReport // sorted by name
}

// StreamReport describes a stream in the format of the monitoring endpoint /jsz.
type StreamReport struct {
	Name      string              `json:"name"`
	Created   time.Time           `json:"created"`
	Cluster   *api.ClusterInfo    `json:"cluster,omitempty"`
	Config    *api.StreamConfig   `json:"config,omitempty"`
	State     api.StreamState     `json:"state"`
	Consumers []*api.ConsumerInfo `json:"consumer_detail,omitempty"`
	Hidden    []*api.ConsumerInfo `json:"direct_consumer_detail,omitempty"`
	Mirror    *api.SourceInfo     `json:"mirror,omitempty"`
	Sources   []*api.SourceInfo   `json:"sources,omitempty"`

	// Store holds this server's copy, and Driver is that store's.
	Store  string `json:"store,omitempty"`
	Driver string `json:"driver,omitempty"`

	RaftGroup      string                 `json:"stream_raft_group,omitempty"`
	ConsumerGroups []report.ConsumerGroup `json:"consumer_raft_groups,omitempty"`
}

// isFollower reports whether the stream is replicated, and the server does not lead it.
func (r *StreamReport) isFollower(server string) bool {
	return r.Cluster.Group != nil && r.Cluster.Leader != server
}

// Report describes the enabled accounts, sorted by name.
func (js *JetStream) Report(d Detail) []AccountReport {
	accounts := js.sortedAccounts()
	reports := make([]AccountReport, len(accounts))
	for i, a := range accounts {
		reports[i] = a.report(d)
	}
	if js.cluster != nil {
		js.cluster.addFollowers(reports, d)
	}
	return reports
}

// Totals is the server's use of JetStream, over all enabled accounts.
type Totals struct {
	Accounts                        int
	Memory, Storage                 uint64
	ReservedMemory, ReservedStorage uint64
	// Meta is nil on a single server. It does not count the streams and consumers that this server leads.
	Meta *report.Meta
}

// Totals returns the sums of [JetStream.Report] without visiting any stream.
func (js *JetStream) Totals() Totals {
	accounts := js.sortedAccounts()
	t := Totals{Accounts: len(accounts)}
	for _, a := range accounts {
		u := a.totals(api.Limits{})
		if js.cluster != nil {
			js.cluster.addFollowerTotals(a.name, &u)
		}
		t.Memory += u.Memory
		t.Storage += u.Storage
		t.ReservedMemory += u.ReservedMemory
		t.ReservedStorage += u.ReservedStorage
	}
	if js.cluster != nil {
		t.Meta = js.cluster.describeMeta()
	}
	return t
}

func (a *account) report(d Detail) AccountReport {
	r := AccountReport{Name: a.name, Calls: api.Calls{Total: a.calls.total.Load(), Errors: a.calls.errors.Load()}}
	r.Usage = a.totals(a.limits.Load().Limits)
	for _, s := range a.sortedStreams() {
		r.Messages += s.engine.State().Messages
		if d.Streams || d.Consumers {
			r.Streams = append(r.Streams, s.report(d))
		}
	}
	return r
}

// storeOf returns the store that holds a stream, and its driver.
func (js *JetStream) storeOf(e *engine.Stream) (store, driver string) {
	store = e.Settings().Store
	if js.driverOf != nil {
		driver = js.driverOf(store)
	}
	return store, driver
}

// reportUpstream leaves out why a transform has rejected a message, which may quote it. The info may be nil.
func reportUpstream(info *api.SourceInfo) *api.SourceInfo {
	if info == nil || info.Error == nil {
		return info
	}
	shown, failure := *info, *info.Error
	failure.Description = redact.Rejection(errors.New(failure.Description))
	shown.Error = &failure
	return &shown
}

func (s *stream) report(d Detail) StreamReport {
	info := s.info()
	r := StreamReport{
		Name: s.Name, Created: info.Created, Cluster: &api.ClusterInfo{Leader: s.Broker.Name()}, State: info.State,
		Mirror: reportUpstream(info.Mirror),
	}
	r.Store, r.Driver = s.js.storeOf(s.engine)
	for _, source := range info.Sources {
		r.Sources = append(r.Sources, reportUpstream(source))
	}
	if d.Configurations {
		r.Config = &info.Config
	}
	if d.Consumers {
		s.reportConsumers(&r, d)
	}
	if s.local != nil {
		r.Cluster = info.Cluster
		s.local.addGroupNames(&r, d)
	}
	return r
}

func (s *stream) reportConsumers(r *StreamReport, d Detail) {
	for _, c := range s.consumers.All() {
		info := c.Info()
		consumer.RemoveHeaderKey(info)
		s.addClusterBlocks(info)
		if !d.Configurations {
			info.Config = nil
		}
		switch {
		case !c.Hidden():
			r.Consumers = append(r.Consumers, info)
		case d.Hidden:
			r.Hidden = append(r.Hidden, info)
		}
	}
}

// Calls counts the API responses of all accounts.
func (js *JetStream) Calls() api.Calls {
	return api.Calls{Level: api.Level, Total: js.calls.total.Load(), Errors: js.calls.errors.Load()}
}

// QueueState counts the API requests that wait in a queue and those that are being processed.
type QueueState struct{ Waiting, Working int }

// Queues returns the state of the two API queues, under the names that nats-server gives them.
func (js *JetStream) Queues() map[string]QueueState {
	writes, reads := js.queueStats()
	return map[string]QueueState{
		"JetStream API queue":      writes,
		"JetStream API info queue": reads,
	}
}
