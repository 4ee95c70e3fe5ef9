package monitor

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// LeafzOptions select the connections and details of a [Leafz].
type LeafzOptions struct {
	Subscriptions bool   `json:"subscriptions"`
	Account       string `json:"account"` // empty for all
}

// Leafz lists the leaf node connections.
type Leafz struct {
	envelope
	NumLeafs int        `json:"leafnodes"`
	Leafs    []LeafInfo `json:"leafs"`
	// Remotes are the enabled remotes. nats-server has no such field.
	Remotes []LeafRemote `json:"remotes,omitempty"`
}

// LeafInfo is one leaf node connection.
type LeafInfo struct{ *LeafConnection }

// LeafConnection holds the fields of a [LeafInfo].
type LeafConnection struct {
	ID          uint64     `json:"id"`
	Name        string     `json:"name"` // of the other server
	Spoke       bool       `json:"is_spoke"`
	Isolated    bool       `json:"is_isolated,omitempty"`
	Account     string     `json:"account"`
	IP          string     `json:"ip"`
	Port        int        `json:"port"`
	RTT         RoundTrip  `json:"rtt,omitempty"`
	InMsgs      int64      `json:"in_msgs"`
	OutMsgs     int64      `json:"out_msgs"`
	InBytes     int64      `json:"in_bytes"`
	OutBytes    int64      `json:"out_bytes"`
	Pending     int64      `json:"-"` // bytes; only in metrics
	NumSubs     int        `json:"subscriptions"`
	Subs        []string   `json:"subscriptions_list,omitempty"`
	Compression string     `json:"compression,omitempty"`
	Proxy       *ProxyVarz `json:"proxy,omitempty"`
	WebSocket   bool       `json:"websocket,omitempty"`
}

// LeafRemote says whether a configured remote is connected.
type LeafRemote struct {
	Name      string `json:"remote"`
	Account   string `json:"account"`
	Connected bool   `json:"connected"`
	Failure   string `json:"error,omitempty"`
}

// LeafNodes holds the settings of leaf nodes, and the counts of all their connections since the start.
type LeafNodes struct {
	Settings                        LeafSettings
	Received, Sent                  MsgBytes
	SlowConsumers, StaleConnections int64
}

// LeafVarz is the leaf object of /varz. It is empty without a leafnodes block.
type LeafVarz struct{ *LeafSettings }

// LeafSettings are the effective options of the leafnodes block. Timeouts are in seconds.
type LeafSettings struct {
	Host              string               `json:"host,omitempty"`
	Port              int                  `json:"port,omitempty"`
	AuthTimeout       float64              `json:"auth_timeout,omitempty"`
	TLSTimeout        float64              `json:"tls_timeout,omitempty"`
	TLSRequired       bool                 `json:"tls_required,omitempty"`
	TLSVerify         bool                 `json:"tls_verify,omitempty"`
	TLSOCSPPeerVerify bool                 `json:"tls_ocsp_peer_verify,omitempty"`
	Remotes           []LeafRemoteSettings `json:"remotes,omitempty"`
	WriteDeadline     time.Duration        `json:"write_deadline,omitempty"`
	WriteTimeout      string               `json:"write_timeout,omitempty"`
	TLSCertNotAfter   time.Time            `json:"tls_cert_not_after,omitzero"`
}

// LeafRemoteSettings are the options of one remote.
type LeafRemoteSettings struct {
	Account           string         `json:"local_account,omitempty"`
	TLSTimeout        float64        `json:"tls_timeout,omitempty"`
	URLs              []string       `json:"urls,omitempty"` // host:port
	Deny              *LeafDenyRules `json:"deny,omitempty"`
	TLSOCSPPeerVerify bool           `json:"tls_ocsp_peer_verify,omitempty"`
}

// LeafDenyRules are the deny lists of one remote.
type LeafDenyRules struct {
	Exports []string `json:"exports,omitempty"`
	Imports []string `json:"imports,omitempty"`
}

func answerLeafz(m *Monitor, q *query) (any, error) {
	o := LeafzOptions{Subscriptions: q.flag("subs"), Account: q.text("acc")}
	offset, limit := q.number("offset"), q.number("limit")
	if q.err != nil {
		return nil, q.err
	}
	z := m.LeafzWith(o)
	if limit <= 0 {
		limit = z.NumLeafs
	}
	z.Leafs = cut(z.Leafs, max(offset, 0), limit)
	return z, nil
}

// Leafz lists all leaf node connections without their subscriptions.
func (m *Monitor) Leafz() *Leafz { return m.LeafzWith(LeafzOptions{}) }

// LeafzWith lists leaf node connections.
func (m *Monitor) LeafzWith(o LeafzOptions) *Leafz {
	z := &Leafz{envelope: m.envelope(), Leafs: []LeafInfo{}}
	if m.source.Leafs == nil {
		return z
	}
	other := func(account string) bool { return o.Account != "" && account != o.Account }
	links, remotes := m.source.Leafs(o)
	z.Leafs = append(z.Leafs, slices.DeleteFunc(links, func(l LeafInfo) bool { return other(l.Account) })...)
	z.Remotes = slices.DeleteFunc(remotes, func(r LeafRemote) bool { return other(r.Account) })
	z.NumLeafs = len(z.Leafs)
	return z
}

func (s *Source) leafNodes() *LeafNodes {
	if s.LeafNodes == nil {
		return nil
	}
	return s.LeafNodes()
}

// addLeafNodes adds the leaf node connections to the counts of clients.
func (v *Varz) addLeafNodes(l *LeafNodes, open int) {
	v.Leaf, v.LeafNodes = LeafVarz{&l.Settings}, open
	v.InMsgs, v.InBytes = v.InMsgs+l.Received.Msgs, v.InBytes+l.Received.Bytes
	v.OutMsgs, v.OutBytes = v.OutMsgs+l.Sent.Msgs, v.OutBytes+l.Sent.Bytes
	v.SlowConsumers, v.StaleConnections = v.SlowConsumers+l.SlowConsumers, v.StaleConnections+l.StaleConnections
	v.SlowConsumerKind.Leafs, v.StaleKind.Leafs = uint64(l.SlowConsumers), uint64(l.StaleConnections)
}

// addLeafNodes adds the leaf node connections to the counts of clients and routes.
func (s *Statsz) addLeafNodes(l *LeafNodes) {
	s.Sent = MsgBytes{s.Sent.Msgs + l.Sent.Msgs, s.Sent.Bytes + l.Sent.Bytes}
	s.Received = MsgBytes{s.Received.Msgs + l.Received.Msgs, s.Received.Bytes + l.Received.Bytes}
	s.SlowConsumers, s.StaleConnections = s.SlowConsumers+l.SlowConsumers, s.StaleConnections+l.StaleConnections
	s.SlowConsumerKind = s.SlowConsumerKind.withLeafs(l.SlowConsumers)
	s.StaleKind = s.StaleKind.withLeafs(l.StaleConnections)
}

// withLeafs returns the counts, which may be nil, with that of leaf nodes.
func (k *KindCounts) withLeafs(n int64) *KindCounts {
	if n == 0 {
		return k
	}
	if k == nil {
		k = new(KindCounts)
	}
	k.Leafs = uint64(n)
	return k
}

// leafCollector has the metrics of each connection and each remote.
type leafCollector struct {
	info    count
	links   []described[LeafInfo]
	remotes []described[LeafRemote]
}

func newLeafCollector() leafCollector {
	labels := []string{"account", "account_id", "name", "id", "ip", "port"}
	return leafCollector{
		info: newCount("leafz", "info", "Always 1; the labels describe a connection.", gauge, labels...),
		links: describe("leafz_conn", []metric[LeafInfo]{
			{"subscriptions_total", "Remote subscriptions.", gauge,
				func(l LeafInfo) float64 { return float64(l.NumSubs) }},
			{"pending_bytes", "Pending output bytes.", gauge, func(l LeafInfo) float64 { return float64(l.Pending) }},
			{"in_msgs", "Messages received.", counter, func(l LeafInfo) float64 { return float64(l.InMsgs) }},
			{"in_bytes", "Bytes received.", counter, func(l LeafInfo) float64 { return float64(l.InBytes) }},
			{"out_msgs", "Messages sent.", counter, func(l LeafInfo) float64 { return float64(l.OutMsgs) }},
			{"out_bytes", "Bytes sent.", counter, func(l LeafInfo) float64 { return float64(l.OutBytes) }},
			{"rtt", "Round-trip time in seconds.", gauge,
				func(l LeafInfo) float64 { return time.Duration(l.RTT).Seconds() }},
		}, labels...),
		remotes: describe("leafz_remote", []metric[LeafRemote]{
			{"connected", "1 if the remote is connected, 0 otherwise.", gauge, func(r LeafRemote) float64 {
				if r.Connected {
					return 1
				}
				return 0
			}},
		}, "account", "remote"),
	}
}

func (c *leafCollector) collect(to chan<- prometheus.Metric, z *Leafz) {
	for _, l := range z.Leafs {
		id, port := strconv.FormatUint(l.ID, 10), strconv.Itoa(l.Port)
		labels := []string{z.ServerID, l.Account, l.Account, l.Name, id, l.IP, port}
		collect(to, c.links, l, labels...)
		c.info.collect(to, 1, labels...)
	}
	// Remotes that differ only in a secret have the same name.
	for _, r := range slices.CompactFunc(z.Remotes, func(a, b LeafRemote) bool { return a.Name == b.Name }) {
		collect(to, c.remotes, r, z.ServerID, r.Account, r.Name)
	}
}
