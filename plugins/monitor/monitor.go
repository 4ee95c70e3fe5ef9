package monitor

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/replication/report"
)

// Source is the server that a monitor looks at. All of it is needed, but for
// Commit.
type Source struct {
	Broker *broker.Broker
	// Options returns those in force and when they were loaded.
	Options func() (*config.Options, time.Time)
	Commit  string // of the build, empty when unknown
	// CommandLine is what the program was called with, without secrets.
	CommandLine []string
	// Down names the configured listeners that do not accept connections, in the
	// words of the health check: server, route, gateway, leafnode, websocket, mqtt.
	Down func() []string
	// Described returns how a document describes an account, and false when none does.
	Described func(account string) (Described, bool)
	// PeerCache returns the figures of the cache of OCSP answers about peers, and false
	// when nothing is cached; nil is never.
	PeerCache func() (certs.CacheStatistics, bool)
	// Stores returns those that are configured, and those that logs lie in although they
	// are not; nil is none.
	Stores func() []Store
	// IndexCache returns the figures of the cache of index pages, or nil without stores. It may be nil.
	IndexCache func() *IndexCache
	// Transforms returns those that are in force, in the order in which messages meet them.
	// Nil: none.
	Transforms func() []Transform
	// Explain returns those that a message meets, likewise.
	Explain func(TransformzOptions) []Transform
	// Streams returns what JetStream does, nil while it is off. Nil: it never is on.
	Streams func(JszOptions) *Streams
	// StreamTotals is Streams with only the members of [JetStreamVarz], and visits no stream. Nil: Streams is used.
	StreamTotals func() *Streams
	// StreamStats returns every stream with its consumers, ordered by account and name. Nil: none.
	StreamStats func() []StreamStats
	// Complaints tells what is wrong with the streams that are asked for, and false while JetStream is off although it is configured. Nil:
	// it never is on.
	Complaints func(HealthzOptions) ([]HealthError, bool)
	// RaftGroups returns this server's groups in an account, by default the system account, or only the named group.
	// It returns nil unless JetStream is clustered, and may be nil itself.
	RaftGroups func(account, group string) report.RaftGroups
	// Queues returns those inside the server, by name. Nil: none.
	Queues func() map[string]IPQueue
	// Plugins returns those that are open, and Authenticators those that are asked, in order.
	// Nil: none.
	Plugins        func() []Plugin
	Authenticators func() []Authenticator
	// Gateways returns the state of the gateways, or nil for a server without any. It may be nil.
	Gateways func(GatewayzOptions) *Gateways
	// Cluster returns the state of the routes, or nil for a single server. PeerPlugins returns the plugins of the other
	// servers. Both may be nil.
	Cluster     func(RoutezOptions) *Cluster
	PeerPlugins func() []ServerPlugins
	// MQTT returns the settings of the MQTT listener. It may be nil.
	MQTT func() MQTTVarz
	// MQTTStats and WebSocketStats return nil without the listener. Both may be nil.
	MQTTStats      func() *MQTTStats
	WebSocketStats func() *WebSocketStats
	// Streaming returns the NATS Streaming server, or nil while none runs. It may be nil.
	Streaming func() StreamingServer
	// StreamingWarnings, if set, lists the channels with messages that cannot be read.
	StreamingWarnings func() []HealthError
	// WebSocket returns the settings of the WebSocket listener and the addresses that its clients get. It may be nil.
	WebSocket func() (WebSocketVarz, []string)
	// LeafNodes returns nil without a leafnodes block. Leafs returns all connections and remotes. Both may be nil.
	LeafNodes func() *LeafNodes
	Leafs     func(LeafzOptions) ([]LeafInfo, []LeafRemote)
	Now       func() time.Time
}

// Monitor answers questions about a server. All methods are safe for concurrent
// use.
type Monitor struct {
	source   Source
	requests requests
	process  process
	streams  streamCache
	extra    []prometheus.Collector
}

// New makes a monitor.
func New(s Source) *Monitor {
	m := &Monitor{source: s}
	m.streams.reader = newStreamReader(&m.source)
	m.process.start(s.Now())
	return m
}

// envelope is what documents begin with.
type envelope struct {
	ServerID string    `json:"server_id"`
	Now      time.Time `json:"now"`
}

func (m *Monitor) envelope() envelope {
	return envelope{ServerID: m.source.Broker.ID(), Now: m.source.Now().UTC()}
}
