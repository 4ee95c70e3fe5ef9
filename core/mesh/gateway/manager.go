package gateway

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/descriptors"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/logf"
)

// Manager maintains one server's gateway connections. It is safe for concurrent use.
type Manager struct {
	config      Config
	name        string // of this cluster
	log         logf.Logger
	clock       *timing.Clock
	host        *peer.Host
	listener    *netio.Listener
	address     string // under which other clusters reach this server
	replyPrefix []byte
	options     atomic.Pointer[Options]
	outbound    atomic.Pointer[map[string]*delivery.Target] // by the reply hash of the cluster's name
	ctx         context.Context                             // ends at Close
	cancel      context.CancelFunc
	active      sync.WaitGroup // goroutines and connections
	unwatch     []func()

	mu              sync.Mutex
	listening       bool
	closed          bool
	links           map[*link]struct{} // registered or not
	remotes         map[string]*remote // by cluster name
	members         map[string]string  // the gateway addresses of the other servers of this cluster, by server ID
	observer        func(serverID string)
	warnedOfForeign bool // a connection to a nats-server was logged
}

// New opens the gateway port, so that routes can announce it. The manager neither accepts nor dials until Listen.
func New(c Config, o Options) (*Manager, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	listener, err := c.Network.Listen("gateway", net.JoinHostPort(o.Host, strconv.Itoa(o.Port)))
	if err != nil {
		return nil, fmt.Errorf("cannot listen for gateways on port %d: %w", o.Port, err)
	}
	d := c.Dispatcher
	m := &Manager{
		config: c, name: o.Name, log: c.Log, clock: d.Clock(), host: peer.NewHost(d, c.Log), listener: listener,
		address:     advertisedAddress(c.Network.Host(), &o, listener.Addr()),
		replyPrefix: replypath.Prefix(o.Name, c.ServerID),
		links:       make(map[*link]struct{}), remotes: make(map[string]*remote), members: make(map[string]string),
	}
	m.host.Activate(c.Activation)
	m.options.Store(&o)
	m.outbound.Store(new(map[string]*delivery.Target))
	m.ctx, m.cancel = context.WithCancel(context.Background())
	gateways := &delivery.Gateways{
		ReplyPrefix: m.replyPrefix,
		Outbound:    func(cluster []byte) *delivery.Target { return (*m.outbound.Load())[string(cluster)] },
		Route:       func([]byte, *delivery.Account) *delivery.Target { return nil },
	}
	m.unwatch = append(m.unwatch, d.WatchAccounts(func(a *delivery.Account, _ bool) { d.TrackForGateways(a) }))
	if r := c.Router; r != nil {
		gateways.Route = r.Host().RouteTo
		r.SetGateway(m.address, m.learn)
		m.unwatch = append(m.unwatch, r.Observe(m.memberChanged))
	}
	d.SetGateways(gateways)
	return m, nil
}

// advertisedAddress replaces an unspecified listen address with the first global one of the machine.
func advertisedAddress(network hostnet.Network, o *Options, listening *net.TCPAddr) string {
	host, port, _ := peer.SplitAdvertise(o.Advertise) // Validate has checked it
	if host == "" && listening.IP.IsUnspecified() {
		addrs, _ := network.InterfaceAddrs() // without them, only this machine can be meant
		host = "127.0.0.1"
		for _, addr := range slices.Backward(addrs) {
			if network, ok := addr.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
				host = network.IP.String()
			}
		}
	}
	return net.JoinHostPort(cmp.Or(host, o.Host), strconv.Itoa(cmp.Or(port, listening.Port)))
}

// Listen starts accepting connections and dialling the configured clusters.
func (m *Manager) Listen() {
	o := m.options.Load()
	m.log.Noticef("Gateway name is %s", m.name)
	m.log.Noticef("Address for gateway %q is %s", m.name, m.address)
	m.log.Noticef("Listening for gateways connections on %s",
		net.JoinHostPort(o.Host, strconv.Itoa(m.listener.Addr().Port)))
	m.mu.Lock()
	defer m.mu.Unlock()
	m.listening = true
	m.listener.Class = descriptors.Peers
	m.listener.Start(func(socket *netio.Conn) { m.startLink(socket, nil) })
	for _, r := range o.Remotes {
		if r.Name != m.name && m.remotes[r.Name] == nil {
			m.startRemoteLocked(r.Name, nil)
		}
	}
	m.active.Go(m.repeatGossip)
}

// Close closes the listener and all connections. Queued output is still written, for which netio.Network.Close waits.
func (m *Manager) Close() {
	m.mu.Lock()
	m.closed = true
	m.listener.Close()
	for l := range m.links {
		l.conn.Close(peer.Shutdown)
	}
	m.mu.Unlock()
	m.cancel()
	m.active.Wait()
	m.host.Close()
	for _, unwatch := range m.unwatch {
		unwatch()
	}
}

// Reload applies new TLS settings and limits, and closes the connections whose certificate is no longer pinned.
func (m *Manager) Reload(o Options) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.options.Swap(&o)
	for l := range m.links {
		l.conn.SetLimits(o.Limits)
		if old.JetStream != o.JetStream {
			l.announceJetStreamLocked()
		}
		if t := l.tls(&o); t != nil && l.tlsState != nil && !t.Trusts(l.tlsState) {
			l.conn.Errorf("Closing the gateway connection, whose certificate is no longer pinned")
			l.conn.Close(peer.TLSHandshake)
		} else if l.info != nil {
			l.conn.SetPolicy(l.policy) // follows the trace option
		}
	}
}

// Observe calls connected with the ID of the other server for each connection, present or future. connected must not
// block or call the manager. There is one observer at a time.
func (m *Manager) Observe(connected func(serverID string)) (cancel func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observer = connected
	for l := range m.links {
		if l.info != nil {
			connected(l.info.ID)
		}
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.observer = nil
	}
}

// infoLocked returns this server's INFO.
func (m *Manager) infoLocked() *peerproto.Info {
	o := m.options.Load()
	host, port, _ := peer.SplitAdvertise(m.address)
	return &peerproto.Info{
		ID: m.config.ServerID, Name: m.config.ServerName, Version: m.config.Version, Proto: peerproto.Version,
		Host: host, Port: port, Headers: o.Headers, MaxPayload: o.MaxPayload,
		AuthRequired: o.Authenticate != nil, TLSRequired: o.TLS != nil, TLSVerify: o.TLS != nil,
		Gateway: m.name, GatewayURL: m.address, GatewayURLs: m.addressesLocked(),
		ReplyPrefixes: true, InterestOnly: true,
		Trellis: true, Replicates: o.JetStream, Domain: o.Domain, Limits: o.Limits.Announced(),
		Extensions: peerproto.Extensions{
			MarkedGets: true, Splits: true, Audiences: true, Delegated: true, Reroutes: true, UpdatesJetStream: true,
			RetainField: true, ClientEvents: true, RightMarks: true,
		},
	}
}

// outboundChangedLocked publishes the outbound connections, and orders them by round-trip time.
func (m *Manager) outboundChangedLocked() {
	targets := make(map[string]*delivery.Target)
	var links []*link
	for name, r := range m.remotes {
		if r.link != nil {
			targets[replypath.Hash(name)] = r.link.target
			links = append(links, r.link)
		}
	}
	m.outbound.Store(&targets)
	slices.SortFunc(links, func(a, b *link) int { // an unknown time of 0 comes last
		return cmp.Or(cmp.Compare(uint64(a.rtt-1), uint64(b.rtt-1)), cmp.Compare(a.conn.ID(), b.conn.ID()))
	})
	reordered := false
	for i, l := range links {
		reordered = l.delivery.Distance.Swap(int32(i)) != int32(i) || reordered
	}
	if reordered {
		for _, a := range m.config.Dispatcher.ActiveAccounts() {
			a.Interest().Invalidate()
		}
	}
}
