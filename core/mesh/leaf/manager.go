package leaf

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/logf"
)

// Manager maintains one server's leaf node connections. It is safe for concurrent use.
type Manager struct {
	config   Config
	sessions *session.Manager
	log      logf.Logger
	clock    *timing.Clock
	host     *peer.Host
	options  atomic.Pointer[Options] // replaced under mu
	ctx      context.Context         // ends at Close
	cancel   context.CancelFunc
	active   sync.WaitGroup // dialers and connections

	deliveries deliveryLog // to the users of leaf nodes that have publish permissions

	foreignLogged atomic.Bool // a nats-server in the same JetStream domain was logged
	maskDomain    atomic.Bool // new connections mask the JetStream domain; see protectForeignCluster

	mu           sync.Mutex
	closed       bool
	listener     *netio.Listener // nil until Listen, and in lame duck mode
	addr         *net.TCPAddr    // of the listener
	url          string          // its advertised address
	clusterName  string          // as last reported
	clusterURLs  []string        // of the other servers of the cluster
	ownWSURLs    []string        // of this server's WebSocket listener
	otherWSURLs  []string        // of those of the other servers
	links        map[*link]struct{}
	dialers      map[*dialer]struct{}
	loopSubjects map[[2]string]string // by cluster name and account
}

// New returns a manager that neither listens nor dials yet.
func New(c Config, o Options) (*Manager, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	d, log := c.Sessions.Dispatcher(), c.Sessions.Log()
	m := &Manager{
		config: c, sessions: c.Sessions, log: log, clock: d.Clock(), host: peer.NewHost(d, log),
		links: make(map[*link]struct{}), dialers: make(map[*dialer]struct{}),
		loopSubjects: make(map[[2]string]string),
	}
	m.options.Store(&o)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m, nil
}

// Listen opens the leaf node port, if there is one, and starts dialling the remotes.
func (m *Manager) Listen() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := m.options.Load()
	if l := o.Listener; l != nil {
		listener, err := m.sessions.Network().Listen("leafnode", net.JoinHostPort(l.Host, strconv.Itoa(l.Port)))
		if err != nil {
			return fmt.Errorf("cannot listen for leaf nodes on port %d: %w", l.Port, err)
		}
		m.listener = listener
		m.addr = listener.Addr()
		m.url = m.advertisedAddress(l, m.addr)
		m.log.Noticef("Listening for leafnode connections on %s", net.JoinHostPort(l.Host, strconv.Itoa(m.addr.Port)))
		listener.Start(m.accept)
	}
	m.reloadDialersLocked(o.Remotes)
	return nil
}

// advertisedAddress returns the host and port under which leaf nodes reach a listener.
func (m *Manager) advertisedAddress(l *Listener, bound *net.TCPAddr) string {
	host, port, _ := peer.SplitAdvertise(l.Advertise) // validated
	if host == "" && bound.IP.IsUnspecified() {
		addrs, _ := m.config.Sessions.Network().Host().InterfaceAddrs() // without any, the listen address remains
		for _, addr := range addrs {
			if network, ok := addr.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
				host = network.IP.String()
				break
			}
		}
	}
	return net.JoinHostPort(cmp.Or(host, l.Host), strconv.Itoa(cmp.Or(port, bound.Port)))
}

// Addr returns the address of the listener, or nil while there is none.
func (m *Manager) Addr() *net.TCPAddr {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.listener == nil {
		return nil
	}
	return m.addr
}

// URLs returns the address of the listener for the other servers of the cluster to pass on, or nothing.
func (m *Manager) URLs() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.listener == nil || m.options.Load().Listener.NoAdvertise {
		return nil
	}
	return []string{m.url}
}

// SetWebSocketURLs records the addresses of this server's WebSocket listener. Call it before Listen.
func (m *Manager) SetWebSocketURLs(urls []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ownWSURLs = urls
}

// SetCluster records the cluster's name and the addresses of its other servers' leaf node and WebSocket listeners.
func (m *Manager) SetCluster(name string, urls, webSocketURLs []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	moved := !slices.Equal(urls, m.clusterURLs) || !slices.Equal(webSocketURLs, m.otherWSURLs)
	m.clusterName = name
	m.clusterURLs = urls
	m.otherWSURLs = webSocketURLs
	for l := range m.links {
		switch {
		case l.ownCluster != m.clusterNameLocked():
			l.conn.Close(peer.ClusterNameConflict)
		case moved && l.dialer == nil && l.state.Load() != nil:
			l.conn.Send(m.infoLocked(l).Line())
		}
	}
}

func (m *Manager) clusterNameLocked() string {
	return cmp.Or(m.clusterName, m.options.Load().StandaloneName)
}

// infoLocked returns the INFO for an accepted connection, without the fields of a handshake.
func (m *Manager) infoLocked(l *link) *peerproto.LeafInfo {
	o := m.options.Load()
	info := &peerproto.LeafInfo{ConnectionID: l.ID(), APILevel: m.config.APILevel, AnswersConnect: true}
	info.Info = peerproto.Info{
		ID: m.config.ServerID, Name: m.config.ServerName, Version: m.config.Version, Proto: peerproto.Version,
		GoVersion: runtime.Version(), Host: o.Listener.Host, Port: m.addr.Port, IP: m.url, Cluster: l.ownCluster,
		Headers: o.Headers, MaxPayload: int64(o.Limits.MaxPayload), AuthRequired: true,
		JetStream: o.JetStream.Enabled, Domain: o.JetStream.Domain,
		Trellis: true, Replicates: o.JetStream.Clustered, Extensions: extensions,
	}
	if l.masksDomain {
		info.Domain = o.JetStream.Domain + maskSuffix
		info.TrueDomain = &o.JetStream.Domain
	}
	if t := o.Listener.TLS; t != nil && l.ws == nil {
		info.TLSRequired = true
		info.TLSVerify = t.Config.ClientAuth == tls.RequireAndVerifyClientCert
	}
	switch {
	case o.Listener.NoAdvertise:
	case m.listener == nil: // in lame duck mode
		info.LeafNodeURLs = m.clusterURLs
		info.WebSocketURLs = m.otherWSURLs
	default:
		info.LeafNodeURLs = append([]string{m.url}, m.clusterURLs...)
		info.WebSocketURLs = slices.Concat(m.ownWSURLs, m.otherWSURLs)
	}
	return info
}

// Prepare validates new options, and returns the function that applies them. A remote whose settings have changed is
// dialled again; new certificates apply from the next handshake.
func (m *Manager) Prepare(o Options) (commit func(), err error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		old := m.options.Swap(&o)
		m.reloadDialersLocked(o.Remotes)
		for l := range m.links {
			l.Review()
			if l.dialer == nil {
				l.changeCompression(old.Listener.Compression, o.Listener.Compression)
			}
		}
	}, nil
}

// ReviewJetStream closes the connections of the accounts that share or offer the API, and have gained or lost JetStream
// here. The handshake has decided which side answers their requests, so otherwise both would execute them, or neither.
func (m *Manager) ReviewJetStream() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for l := range m.links {
		b := l.state.Load()
		if b == nil {
			continue
		}
		name := b.Account.Name()
		carriesAPI := m.options.Load().JetStream.shares(name) || b.gate.Load().offersAPI
		if carriesAPI && m.config.HasJetStream(name) != b.hasJetStream {
			l.conn.Noticef("Closing the leafnode connection, whose account has gained or lost JetStream")
			l.conn.Close(peer.PeerClosed)
		}
	}
}

// LameDuck closes the listener. Connections stay.
func (m *Manager) LameDuck() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.listener != nil {
		m.listener.Close()
		m.listener = nil
	}
}

// Close closes the listener and all connections. Queued output is still written, for which netio.Network.Close waits.
func (m *Manager) Close() {
	m.LameDuck()
	m.mu.Lock()
	m.closed = true
	for l := range m.links {
		l.conn.Close(peer.Shutdown)
	}
	m.mu.Unlock()
	m.cancel()
	m.active.Wait()
	m.host.Close()
}
