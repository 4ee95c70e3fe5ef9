package monitor

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

// Source gives a monitor access to a server. Fields are required unless they say otherwise.
type Source struct {
	Broker *broker.Broker
	// Options returns the current options and when they were loaded.
	Options func() (*config.Options, time.Time)
	Commit  string // of the build, empty when unknown
	// CommandLine is the program's command line, without secrets.
	CommandLine []string
	// Down names the configured listeners that do not accept connections, in the
	// words of the health check: server, route, gateway, leafnode, websocket, mqtt.
	Down func() []string
	// Described returns the state of an account's document, and false if it has none.
	Described func(account string) (Described, bool)
	// PeerCache returns the statistics of the OCSP peer cache, and false if there is none. It may be nil.
	PeerCache func() (certs.CacheStatistics, bool)
	// Stores returns the configured stores, and missing ones that still hold logs. It may be nil.
	Stores func() []Store
	// IndexCache returns the statistics of the cache of index pages, or nil without stores. It may be nil.
	IndexCache func() *IndexCache
	// Transforms returns the active transforms, in the order in which they apply. It may be nil.
	Transforms func() []Transform
	// Explain returns the transforms that apply to a message, in order. It may be nil.
	Explain func(TransformzOptions) []Transform
	// Streams returns a snapshot of JetStream, or nil while that is off. It may be nil.
	Streams func(JszOptions) *Streams
	// StreamTotals is Streams with only the members of [JetStreamVarz], and visits no stream. Nil: Streams is used.
	StreamTotals func() *Streams
	// StreamStats returns every stream with its consumers, ordered by account and name. Nil: none.
	StreamStats func() []StreamStats
	// Complaints returns the health errors of the requested streams, and false while JetStream is configured but not
	// running. It may be nil.
	Complaints func(HealthzOptions) ([]HealthError, bool)
	// RaftGroups returns this server's groups in an account, by default the system account, or only the named group.
	// It returns nil unless JetStream is clustered, and may be nil itself.
	RaftGroups func(account, group string) report.RaftGroups
	// Queues returns the server's internal queues, by name. It may be nil.
	Queues func() map[string]IPQueue
	// Plugins returns the open plugins, and Authenticators the chain, in order. Both may be nil.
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

// Monitor builds the monitoring documents of a server. All methods are safe for concurrent use.
type Monitor struct {
	source   Source
	requests requests
	process  process
	streams  streamCache
	extra    []prometheus.Collector
	checks   []func() []HealthError

	transfers func() []Transfer        // nil until SetTransfers
	operators atomic.Pointer[[]string] // see SetOperators
	omitted   atomic.Pointer[omission] // nil before the first scrape
}

// New makes a monitor.
func New(s Source) *Monitor {
	m := &Monitor{source: s}
	m.streams.reader = newStreamReader(&m.source)
	m.process.start(s.Now())
	return m
}

// envelope holds the common fields of documents.
type envelope struct {
	ServerID string    `json:"server_id"`
	Now      time.Time `json:"now"`
}

func (m *Monitor) envelope() envelope {
	return envelope{ServerID: m.source.Broker.ID(), Now: m.source.Now().UTC()}
}
