package monitor

import (
	"cmp"
	"maps"
	"runtime"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/internal/base/memlimit"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

// Varz is the state and configuration of the server (monitoring, varz). The names are those of nats-server;
// ssl_required and ssl_timeout are for older tools.
type Varz struct {
	ServerID   string `json:"server_id"`
	ServerName string `json:"server_name"`
	Version    string `json:"version"`
	Proto      int    `json:"proto"`
	GitCommit  string `json:"git_commit,omitempty"`
	Go         string `json:"go"`

	Host              string   `json:"host"`
	Port              int      `json:"port"`
	AuthRequired      bool     `json:"auth_required"`
	SSLRequired       bool     `json:"ssl_required"`
	TLSRequired       bool     `json:"tls_required,omitempty"`
	TLSVerify         bool     `json:"tls_verify,omitempty"`
	TLSOCSPPeerVerify bool     `json:"tls_ocsp_peer_verify,omitempty"`
	ConnectURLs       []string `json:"connect_urls,omitempty"`
	WebSocketURLs     []string `json:"ws_connect_urls,omitempty"`

	MaxConnections   int           `json:"max_connections"`
	MaxSubscriptions int           `json:"max_subscriptions,omitempty"`
	PingInterval     time.Duration `json:"ping_interval"`
	PingMax          int           `json:"ping_max"`
	HTTPHost         string        `json:"http_host"`
	HTTPPort         int           `json:"http_port"`
	HTTPBasePath     string        `json:"http_base_path"`
	HTTPSPort        int           `json:"https_port"`
	AuthTimeout      float64       `json:"auth_timeout"`
	MaxControlLine   int           `json:"max_control_line"`
	MaxConnectLine   int           `json:"max_connect_line,omitempty"`
	MaxPayload       int           `json:"max_payload"`
	MaxPending       int64         `json:"max_pending"`
	TLSTimeout       float64       `json:"tls_timeout"`
	SSLTimeout       float64       `json:"ssl_timeout"`
	WriteDeadline    time.Duration `json:"write_deadline"`
	WriteTimeout     string        `json:"write_timeout,omitempty"`
	TLSCertNotAfter  time.Time     `json:"tls_cert_not_after,omitzero"`

	Cluster   ClusterVarz   `json:"cluster"`
	Gateway   GatewayVarz   `json:"gateway"`
	Leaf      LeafVarz      `json:"leaf"`
	MQTT      MQTTVarz      `json:"mqtt"`
	WebSocket WebSocketVarz `json:"websocket"`
	JetStream JetStreamVarz `json:"jetstream"`

	Start    time.Time `json:"start"`
	Now      time.Time `json:"now"`
	Uptime   Uptime    `json:"uptime"`
	Memory   int64     `json:"mem"`
	Cores    int       `json:"cores"`
	MaxProcs int       `json:"gomaxprocs"`
	MemLimit int64     `json:"gomemlimit,omitempty"`
	CPU      float64   `json:"cpu"`

	Connections      int    `json:"connections"`
	TotalConnections uint64 `json:"total_connections"`
	Routes           int    `json:"routes"`
	Remotes          int    `json:"remotes"`
	LeafNodes        int    `json:"leafnodes"`
	InMsgs           int64  `json:"in_msgs"`
	InBytes          int64  `json:"in_bytes"`
	OutMsgs          int64  `json:"out_msgs"`
	OutBytes         int64  `json:"out_bytes"`
	InClientMsgs     int64  `json:"in_client_msgs"`
	InClientBytes    int64  `json:"in_client_bytes"`
	OutClientMsgs    int64  `json:"out_client_msgs"`
	OutClientBytes   int64  `json:"out_client_bytes"`
	SlowConsumers    int64  `json:"slow_consumers"`
	StaleConnections int64  `json:"stale_connections"`
	StalledClients   int64  `json:"stalled_clients"`
	Subscriptions    uint32 `json:"subscriptions"`

	HTTPRequests     map[string]uint64 `json:"http_req_stats"`
	ConfigLoadTime   time.Time         `json:"config_load_time"`
	ConfigDigest     string            `json:"config_digest"`
	Tags             []string          `json:"tags,omitempty"`
	Metadata         map[string]string `json:"metadata,omitempty"`
	FeatureFlags     map[string]bool   `json:"feature_flags,omitempty"`
	SystemAccount    string            `json:"system_account,omitempty"`
	OCSPPeerCache    *PeerCacheVarz    `json:"ocsp_peer_cache,omitempty"`
	SlowConsumerKind KindCounts        `json:"slow_consumer_stats"`
	StaleKind        KindCounts        `json:"stale_connection_stats"`
	DiskWaits        DiskWaits         `json:"disk_io_wait_stats"`
	Proxies          *ProxiesVarz      `json:"proxies,omitempty"`

	Operators      []string              `json:"trusted_operators_jwt,omitempty"`
	OperatorClaims []*jwt.OperatorClaims `json:"trusted_operators_claim,omitempty"`

	AllowedAlgorithms []string `json:"allowed_algorithms,omitempty"`
	KeyAlgorithms     []string `json:"key_algorithms,omitempty"`
}

// MQTTVarz holds the settings of the MQTT listener. It is empty without one.
type MQTTVarz struct {
	Host              string        `json:"host,omitempty"`
	Port              int           `json:"port,omitempty"`
	NoAuthUser        string        `json:"no_auth_user,omitempty"`
	AuthTimeout       float64       `json:"auth_timeout,omitempty"` // seconds
	TLSMap            bool          `json:"tls_map,omitempty"`
	TLSTimeout        float64       `json:"tls_timeout,omitempty"`      // seconds
	TLSPinnedCerts    *[]string     `json:"tls_pinned_certs,omitempty"` // a pointer keeps MQTTVarz comparable
	JSDomain          string        `json:"js_domain,omitempty"`
	AckWait           time.Duration `json:"ack_wait,omitempty"`
	MaxAckPending     int           `json:"max_ack_pending,omitempty"`
	TLSOCSPPeerVerify bool          `json:"tls_ocsp_peer_verify,omitempty"`
	TLSCertNotAfter   time.Time     `json:"tls_cert_not_after,omitzero"`
}

// WebSocketVarz holds the settings of the WebSocket listener. It is empty without one.
type WebSocketVarz struct {
	Host              string        `json:"host,omitempty"`
	Port              int           `json:"port,omitempty"`
	Advertise         string        `json:"advertise,omitempty"`
	NoAuthUser        string        `json:"no_auth_user,omitempty"`
	JWTCookie         string        `json:"jwt_cookie,omitempty"`
	HandshakeTimeout  time.Duration `json:"handshake_timeout,omitempty"`
	AuthTimeout       float64       `json:"auth_timeout,omitempty"` // seconds
	NoTLS             bool          `json:"no_tls,omitempty"`
	TLSMap            bool          `json:"tls_map,omitempty"`
	SameOrigin        bool          `json:"same_origin,omitempty"`
	Compression       bool          `json:"compression,omitempty"`
	TLSOCSPPeerVerify bool          `json:"tls_ocsp_peer_verify,omitempty"`
	TLSCertNotAfter   time.Time     `json:"tls_cert_not_after,omitzero"`
	// Pointers keep WebSocketVarz comparable.
	TLSPinnedCerts *[]string `json:"tls_pinned_certs,omitempty"`
	AllowedOrigins *[]string `json:"allowed_origins,omitempty"`
}

// JetStreamVarz is the configuration and use of JetStream; empty without it.
type JetStreamVarz struct {
	Config *JetStreamConfig `json:"config,omitempty"`
	Stats  *JetStreamStats  `json:"stats,omitempty"`
	Limits *JetStreamLimits `json:"limits,omitempty"`
	Meta   *report.Meta     `json:"meta,omitempty"`
	// Waiting is as in [Jsz].
	Waiting string `json:"waiting,omitempty"`
}

func (m *Monitor) jetStreamVarz() JetStreamVarz {
	s := m.source.streamTotals()
	if s == nil {
		return JetStreamVarz{Waiting: m.jetStreamWait()}
	}
	return JetStreamVarz{Config: &s.Config, Stats: &s.Stats, Limits: &s.Limits, Meta: s.Meta}
}

// KindCounts counts something by kind of connection.
type KindCounts struct {
	Clients  uint64 `json:"clients"`
	Routes   uint64 `json:"routes"`
	Gateways uint64 `json:"gateways"`
	Leafs    uint64 `json:"leafs"`
}

// DiskWaits counts the waits for the disk; all zero without storage.
type DiskWaits struct {
	Waiters     int           `json:"waiters"`
	Waits       uint64        `json:"waits"`
	WaitTime    time.Duration `json:"wait_time"`
	MaxWaitTime time.Duration `json:"max_wait_time"`
}

// ProxiesVarz lists the trusted proxies.
type ProxiesVarz struct {
	Trusted []ProxyVarz `json:"trusted,omitempty"`
}

// ProxyVarz is one trusted proxy.
type ProxyVarz struct {
	Key string `json:"key"`
}

func answerVarz(m *Monitor, _ *query) (any, error) { return m.Varz(), nil }

// Varz returns the state of the server.
func (m *Monitor) Varz() *Varz {
	b := m.source.Broker
	now := m.source.Now()
	v := &Varz{
		ServerID: b.ID(), ServerName: b.Name(), Version: broker.NATSVersion, Proto: 1,
		GitCommit: m.source.Commit, Go: runtime.Version(),
		Now: now.UTC(), Memory: residentMemory(), CPU: m.process.cpu(now),
		Cores: runtime.NumCPU(), MaxProcs: runtime.GOMAXPROCS(0), MemLimit: memoryLimit(),
		HTTPRequests: m.requests.counts(), SystemAccount: b.SystemAccount(), OCSPPeerCache: m.source.peerCache(),
		JetStream: m.jetStreamVarz(),
	}
	v.count(b.Overview())
	v.Operators, v.OperatorClaims = m.trustedOperators()
	if g := m.source.gateways(GatewayzOptions{}); g != nil {
		v.addGateways(g)
	}
	if c := m.source.cluster(RoutezOptions{}); c != nil {
		v.addCluster(c)
	}
	if l := m.source.leafNodes(); l != nil {
		v.addLeafNodes(l, b.Sessions().LeafCount(""))
	}
	if m.source.MQTT != nil {
		v.MQTT = m.source.MQTT()
	}
	if m.source.WebSocket != nil {
		v.WebSocket, v.WebSocketURLs = m.source.WebSocket()
	}
	v.Uptime = Uptime(now.Sub(v.Start))
	o, loaded := m.source.Options()
	v.configure(o)
	v.ConfigLoadTime = loaded.UTC()
	return v
}

// count fills in the broker's counters.
func (v *Varz) count(o broker.Overview) {
	v.Start = o.Start.UTC()
	v.Port = o.Port
	v.ConnectURLs = o.ConnectURLs
	v.AuthRequired = o.AuthRequired
	v.Connections = o.Connections
	v.TotalConnections = o.Accepted
	v.Subscriptions = uint32(o.Subscriptions)
	v.InMsgs = o.ClientIn.Messages
	v.InBytes = o.ClientIn.Bytes
	v.OutMsgs = o.ClientOut.Messages
	v.OutBytes = o.ClientOut.Bytes
	v.InClientMsgs, v.InClientBytes = o.ClientIn.Messages, o.ClientIn.Bytes
	v.OutClientMsgs, v.OutClientBytes = o.ClientOut.Messages, o.ClientOut.Bytes
	v.SlowConsumers = o.SlowConsumers
	v.StaleConnections = o.StaleConnections
	v.StalledClients = o.Stalls
	v.SlowConsumerKind.Clients, v.StaleKind.Clients = uint64(o.SlowConsumers), uint64(o.StaleConnections)
}

// configure fills in the options.
func (v *Varz) configure(o *config.Options) {
	l, web := &o.Limits, &o.Monitoring
	v.Host = o.Client.Host
	v.MaxConnections, v.MaxSubscriptions = int(l.MaxConnections), int(max(l.MaxSubscriptions, 0))
	v.PingInterval, v.PingMax = l.PingInterval, int(l.PingMax)
	v.MaxControlLine = int(l.MaxControlLine)
	v.MaxConnectLine = int(o.ConnectLine())
	v.AllowedAlgorithms = algorithm.Allowed(o.Operator.AllowedAlgorithms).Effective()
	v.KeyAlgorithms = keyAlgorithms(o.Operator.TrustedKeys, v.OperatorClaims)
	v.MaxPayload = int(l.MaxPayload)
	v.MaxPending = l.MaxPending
	v.WriteDeadline = l.WriteDeadline
	if l.WriteTimeout == config.WriteTimeoutClose || l.WriteTimeout == config.WriteTimeoutRetry {
		v.WriteTimeout = string(l.WriteTimeout)
	}
	v.HTTPHost = cmp.Or(web.Host, o.Client.Host)
	v.HTTPPort, v.HTTPSPort = int(web.Port), int(web.TLSPort)
	if o.Written != nil && o.Written.Has("http_base_path") {
		v.HTTPBasePath = web.BasePath
	}
	v.AuthTimeout, v.TLSTimeout = o.AuthTimeout().Seconds(), defaultTLSTimeout.Seconds()
	v.configureTLS(&o.Client)
	v.SSLRequired, v.SSLTimeout = v.TLSRequired, v.TLSTimeout
	v.ConfigDigest = o.Digest
	v.Tags = o.Identity.Tags
	v.Metadata = o.Identity.Metadata
	v.FeatureFlags = maps.Clone(config.KnownFeatureFlags)
	for name := range config.KnownFeatureFlags {
		if value, set := o.Identity.FeatureFlags[name]; set {
			v.FeatureFlags[name] = value
		}
	}
	if o.Proxies != nil {
		v.Proxies = new(ProxiesVarz)
		for _, key := range o.Proxies.Trusted {
			v.Proxies.Trusted = append(v.Proxies.Trusted, ProxyVarz{Key: key})
		}
	}
}

// defaultTLSTimeout is the value that is reported without TLS.
const defaultTLSTimeout = 2 * time.Second

func (v *Varz) configureTLS(l *config.Listener) {
	t := l.TLS
	if t == nil {
		return
	}
	v.TLSRequired = !l.AllowNonTLS
	v.TLSTimeout = t.Timeout.Seconds()
	v.TLSVerify = t.Verify
	v.TLSOCSPPeerVerify = t.OCSPPeer != nil && t.OCSPPeer.Verify
	if len(t.Certificates) > 0 && t.Certificates[0].Leaf != nil {
		v.TLSCertNotAfter = t.Certificates[0].Leaf.NotAfter.UTC()
	}
}

// memoryLimit returns the runtime's memory limit, or 0 if there is none.
func memoryLimit() int64 {
	if limit := memlimit.Runtime(); limit != memlimit.None {
		return limit
	}
	return 0
}
