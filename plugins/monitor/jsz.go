package monitor

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

// ErrNotLeader is the error of a server that is not the meta leader for a leader-only request. Over the system account,
// the server does not respond.
var ErrNotLeader = errors.New("filtered response: not leader")

// Jsz is the state of JetStream (monitoring, jsz).
type Jsz struct {
	JetStreamStats
	ServerID         string           `json:"server_id"`
	Now              time.Time        `json:"now"`
	Disabled         bool             `json:"disabled,omitempty"`
	Waiting          string           `json:"waiting,omitempty"` // why JetStream has not started; not in nats-server
	Config           JetStreamConfig  `json:"config"`
	Limits           *JetStreamLimits `json:"limits,omitempty"`
	Streams          int              `json:"streams"`
	StreamsLeader    int              `json:"streams_leader,omitempty"`
	Consumers        int              `json:"consumers"`
	ConsumersLeader  int              `json:"consumers_leader,omitempty"`
	Messages         uint64           `json:"messages"`
	Bytes            uint64           `json:"bytes"`
	Meta             *report.Meta     `json:"meta_cluster,omitempty"`
	Accounts         []AccountStreams `json:"account_details,omitempty"`
	NumberOfAccounts int              `json:"total"`
}

// JetStreamStats is the resource usage of JetStream.
type JetStreamStats struct {
	Memory          uint64            `json:"memory"`
	Storage         uint64            `json:"storage"`
	ReservedMemory  uint64            `json:"reserved_memory"`
	ReservedStorage uint64            `json:"reserved_storage"`
	Accounts        int               `json:"accounts"`
	HAAssets        int               `json:"ha_assets"`
	API             JetStreamAPIStats `json:"api"`
}

// JetStreamAPIStats counts requests to the JetStream API.
type JetStreamAPIStats struct {
	Level    int    `json:"level"`
	Total    uint64 `json:"total"`
	Errors   uint64 `json:"errors"`
	Inflight uint64 `json:"inflight,omitempty"`
}

// JetStreamConfig holds the limits of JetStream, in bytes, and its storage settings.
type JetStreamConfig struct {
	MaxMemory    int64         `json:"max_memory"`
	MaxStore     int64         `json:"max_storage"`
	StoreDir     string        `json:"store_dir,omitempty"`
	SyncInterval time.Duration `json:"sync_interval,omitempty"`
	SyncAlways   bool          `json:"sync_always,omitempty"`
	Domain       string        `json:"domain,omitempty"`
	CompressOK   bool          `json:"compress_ok,omitempty"`
	UniqueTag    string        `json:"unique_tag,omitempty"`
	Strict       bool          `json:"strict,omitempty"`
}

// JetStreamLimits are the server's limits on clients' requests.
type JetStreamLimits struct {
	MaxRequestBatch     int           `json:"max_request_batch,omitempty"`
	MaxAckPending       int           `json:"max_ack_pending,omitempty"`
	MaxHAAssets         int           `json:"max_ha_assets,omitempty"`
	MaxDuplicates       time.Duration `json:"max_duplicate_window,omitempty"`
	DefaultMaxConsumers int           `json:"default_max_consumers,omitempty"`
}

// AccountStreams is an account's JetStream usage.
type AccountStreams struct {
	Name string `json:"name"`
	ID   string `json:"id"`
	JetStreamStats
	Streams any `json:"stream_detail,omitempty"` // nil: not asked for, or none
}

// Streams is a snapshot of JetStream. The totals cover all accounts, whichever are described.
type Streams struct {
	Stats              JetStreamStats
	Config             JetStreamConfig
	Limits             JetStreamLimits
	Streams, Consumers int
	Messages           uint64
	Accounts           []AccountStreams // all, by ID
	Meta               *report.Meta     // nil on a single server
}

// JszOptions select the accounts and details of a [Jsz].
type JszOptions struct {
	Account          string `json:"account"`
	Accounts         bool   `json:"accounts"`
	Streams          bool   `json:"streams"`
	Consumers        bool   `json:"consumer"`
	DirectConsumers  bool   `json:"direct_consumer"`
	Config           bool   `json:"config"`
	LeaderOnly       bool   `json:"leader_only"`
	Offset           int    `json:"offset"`
	Limit            int    `json:"limit"` // accounts; 0: 1,024
	Raft             bool   `json:"raft"`
	StreamLeaderOnly bool   `json:"stream_leader_only"`
}

func answerJsz(m *Monitor, q *query) (any, error) {
	o := JszOptions{
		Account:          q.text("acc"),
		Accounts:         q.flag("accounts"),
		Streams:          q.flag("streams"),
		Consumers:        q.flag("consumers"),
		DirectConsumers:  q.flag("direct-consumers"),
		Config:           q.flag("config"),
		LeaderOnly:       q.flag("leader-only"),
		Offset:           q.number("offset"),
		Limit:            q.number("limit"),
		Raft:             q.flag("raft"),
		StreamLeaderOnly: q.flag("stream-leader-only"),
	}
	if q.err != nil {
		return nil, q.err
	}
	return m.Jsz(o)
}

// Jsz returns the state of JetStream. A server without JetStream fails a leader-only request with ErrNotLeader.
func (m *Monitor) Jsz(o JszOptions) (*Jsz, error) {
	o.Streams = o.Streams || o.Consumers
	e := m.envelope()
	s := m.source.streams(o)
	switch {
	case o.LeaderOnly && (s == nil || s.Meta != nil && !s.Meta.IsLeader):
		return nil, ErrNotLeader
	case s == nil:
		waiting := m.jetStreamWait()
		return &Jsz{ServerID: e.ServerID, Now: e.Now, Disabled: waiting == "", Waiting: waiting}, nil
	}
	z := &Jsz{
		JetStreamStats: s.Stats, ServerID: e.ServerID, Now: e.Now, Config: s.Config, Limits: &s.Limits,
		Streams: s.Streams, Consumers: s.Consumers, Messages: s.Messages, Bytes: s.Stats.Memory + s.Stats.Storage,
		NumberOfAccounts: len(s.Accounts), Meta: s.Meta,
	}
	if s.Meta != nil {
		z.StreamsLeader, z.ConsumersLeader = s.Meta.LedStreams, s.Meta.LedConsumers
	} else if o.Raft { // a single server leads everything
		z.StreamsLeader, z.ConsumersLeader = s.Streams, s.Consumers
	}
	z.Accounts = o.page(s.Accounts)
	return z, nil
}

// jetStreamWait says what a JetStream that does not run is waiting for. It returns "" if that waits for nothing.
func (m *Monitor) jetStreamWait() string {
	if !m.jetStreamEnabled() {
		return ""
	}
	complaints, _ := m.source.Complaints(HealthzOptions{})
	switch {
	case len(complaints) > 0 && complaints[0].Type == HealthJetStream: // the import of a cluster of nats-server
		return complaints[0].Error
	case slices.Contains(m.source.Down(), "deployments"):
		return "JetStream waits for the cluster, from which this server loads the deployed transforms"
	}
	return ""
}

// page selects the accounts that are described.
func (o *JszOptions) page(all []AccountStreams) []AccountStreams {
	if at := slices.IndexFunc(all, func(a AccountStreams) bool { return a.ID == o.Account }); at >= 0 {
		return all[at : at+1]
	}
	if !o.Accounts && (!o.Streams || o.Account != "") {
		return nil
	}
	all = all[min(max(o.Offset, 0), len(all)):]
	limit := cmp.Or(o.Limit, defaultLimit)
	if limit < 0 {
		return all
	}
	return all[:min(limit, len(all))]
}

// JetStreamOf returns one account's JetStream usage.
func (m *Monitor) JetStreamOf(account string, o JszOptions) (*AccountStreams, error) {
	o.Streams = o.Streams || o.Consumers
	s := m.source.streams(o)
	if s == nil {
		return nil, errors.New("jetstream not enabled")
	}
	if at := slices.IndexFunc(s.Accounts, func(a AccountStreams) bool { return a.ID == account }); at >= 0 {
		return &s.Accounts[at], nil
	}
	if _, known := m.source.Broker.InspectAccount(account); known {
		return nil, fmt.Errorf("account %q not jetstream enabled", account)
	}
	return nil, fmt.Errorf("account %q not found", account)
}

// streams returns a snapshot of JetStream, or nil if it is disabled.
func (s *Source) streams(o JszOptions) *Streams {
	if s.Streams == nil {
		return nil
	}
	return s.Streams(o)
}

// streamTotals is streams for a caller that reads only the members of [JetStreamVarz].
func (s *Source) streamTotals() *Streams {
	if s.StreamTotals == nil {
		return s.streams(JszOptions{})
	}
	return s.StreamTotals()
}

// errNoRaft is the error of /raftz on a server without Raft groups.
var errNoRaft = &StatusError{Status: http.StatusNotFound, Text: "No Raft nodes registered"}

func answerRaftz(m *Monitor, q *query) (any, error) {
	account, group := q.text("acc"), q.text("group")
	if m.source.RaftGroups != nil {
		if groups := m.source.RaftGroups(account, group); groups != nil {
			return groups, nil
		}
	}
	return nil, errNoRaft
}
