package routing

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/descriptors"
	"github.com/trellismq/trellis/internal/base/logf"
)

// Router maintains one server's routes. It is safe for concurrent use.
type Router struct {
	config   Config
	log      logf.Logger
	clock    *timing.Clock
	host     *peer.Host
	untrack  func()                   // ends the counting of local interest in new accounts
	settings atomic.Pointer[settings] // replaced under mu
	ctx      context.Context          // ends at Close
	cancel   context.CancelFunc
	active   sync.WaitGroup // dialers, routes and notifications

	mu        sync.Mutex
	closed    bool
	listener  *netio.Listener // nil until Listen
	name      string
	dynamic   bool // name is generated, and yields to others
	lameDuck  bool
	routes    map[*route]struct{}   // registered or not
	remotes   map[string]*remote    // by server ID
	lost      map[string]lostServer // by server ID
	dialers   map[*dialer]struct{}
	refused   map[incomingKey]recentRefusal
	topology  Topology // as last reported
	observers []*observer
	pending   []func() // notifications, of which the first is running
	deployed  peerproto.Deployed

	lastMarker uint64 // of the latest move of accounts between routes

	gatewayURL     string // empty without gateways
	gatewayLearned func(*peerproto.Info)
}

// New returns a router that neither listens nor dials yet.
func New(c Config, o Options) (*Router, error) {
	s, err := o.compile()
	if err != nil {
		return nil, err
	}
	r := &Router{
		config: c, log: c.Log, clock: c.Dispatcher.Clock(), host: peer.NewHost(c.Dispatcher, c.Log), name: o.Name,
		routes: make(map[*route]struct{}), remotes: make(map[string]*remote), dialers: make(map[*dialer]struct{}),
		lost: make(map[string]lostServer), refused: make(map[incomingKey]recentRefusal),
	}
	r.settings.Store(s)
	r.untrack = c.Dispatcher.WatchAccounts(func(a *delivery.Account, _ bool) { a.TrackForRoutes() })
	r.ctx, r.cancel = context.WithCancel(context.Background())
	if r.name == "" {
		r.name = nuid.Next()
		r.dynamic = true
	}
	r.topology.Name = r.name
	return r, nil
}

// Listen opens the route port and starts dialling the configured routes.
func (r *Router) Listen() error {
	s := r.settings.Load()
	listener, err := r.config.Network.Listen("route", net.JoinHostPort(s.Host, strconv.Itoa(s.Port)))
	if err != nil {
		return fmt.Errorf("cannot listen for routes on port %d: %w", s.Port, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.listener = listener
	r.log.Noticef("Cluster name is %s", r.name)
	if r.dynamic {
		r.log.Warnf("Cluster name was dynamically generated, consider setting one")
	}
	r.log.Noticef("Listening for route connections on %s", net.JoinHostPort(s.Host, strconv.Itoa(listener.Addr().Port)))
	listener.Class = descriptors.Peers
	listener.Start(func(socket *netio.Conn) { r.startRoute(socket, nil, "") })
	for _, u := range s.Routes {
		r.startDialerLocked(&dialer{url: u, explicit: true})
	}
	return nil
}

// Close closes the listener and all routes. Queued output is still written, for which netio.Network.Close waits.
func (r *Router) Close() {
	r.mu.Lock()
	r.closed = true
	if r.listener != nil {
		r.listener.Close()
	}
	r.closeRoutesLocked(peer.Shutdown, func(*route) bool { return true })
	r.mu.Unlock()
	r.cancel()
	r.active.Wait()
	r.host.Close()
	r.untrack()
}

// LameDuck tells the other servers to stop sending clients here. Routes stay up.
func (r *Router) LameDuck() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lameDuck = true
	line := r.infoLocked().Line()
	for _, server := range r.remotes {
		server.any().conn.Send(line)
	}
}

func (r *Router) closeRoutesLocked(reason peer.Reason, matches func(*route) bool) {
	for rt := range r.routes {
		if matches(rt) {
			rt.conn.Close(reason)
		}
	}
}

// infoLocked returns this server's INFO, without the fields of a handshake.
func (r *Router) infoLocked() *peerproto.Info {
	s := r.settings.Load()
	info := &peerproto.Info{
		ID: r.config.ServerID, Name: r.config.ServerName, Version: r.config.Version, Proto: peerproto.Version,
		GoVersion: runtime.Version(), Host: s.Host, Port: r.listener.Addr().Port,
		Headers: s.Headers, MaxPayload: s.MaxPayload,
		AuthRequired: s.Authenticate != nil, TLSRequired: s.TLS != nil, TLSVerify: s.TLS != nil,
		Cluster: r.name, Dynamic: r.dynamic, LameDuck: r.lameDuck, PoolSize: s.PoolSize, LeafSupport: leafSupport,
	}
	info.Replicates = s.JetStream
	info.Domain = s.Domain
	info.Missing = r.config.Missing
	info.Deployed = r.deployed
	info.Extensions = peerproto.Extensions{
		GroupsOnly: true, MarkedGets: true, Splits: true, Audiences: true, Delegated: true, Reroutes: true,
		LargerPool: true, ReplacesRoutes: true, RetainField: true, ClientEvents: true, HoldsResults: true,
		RightMarks: true,
	}
	info.Limits = s.Limits.Announced()
	info.GatewayURL = r.gatewayURL
	if s.advertiseHost != "" {
		info.Host = s.advertiseHost
		if s.advertisePort > 0 {
			info.Port = s.advertisePort
		}
		info.IP = routeURL(info.Host, info.Port)
	}
	if !s.NoAdvertise && !r.lameDuck && s.ClientURLs != nil {
		info.ClientURLs = s.ClientURLs()
	}
	if !s.NoAdvertise && !r.lameDuck && s.WebSocketURLs != nil {
		info.WebSocketURLs = s.WebSocketURLs()
	}
	if s.LeafURLs != nil {
		info.LeafNodeURLs = s.LeafURLs()
	}
	if p := s.Permissions; p != nil {
		info.Import = peerproto.SubjectsOf(p.Publish)
		info.Export = peerproto.SubjectsOf(p.Subscribe)
	}
	return info
}

var leafSupport = peerproto.LeafSupport{Origin: true, UnsubOrigin: true, NoOrigin: true}

func routeURL(host string, port int) string {
	return "nats-route://" + net.JoinHostPort(host, strconv.Itoa(port)) + "/"
}

// adoptNameLocked takes a peer's cluster name if this server's own must yield to it. It reports whether the names are
// equal now.
func (r *Router) adoptNameLocked(from *route, name string, dynamic bool) bool {
	if name == r.name {
		return true
	}
	if !r.dynamic || name == "" || dynamic && name < r.name {
		return false
	}
	r.renameLocked(name, dynamic, from)
	return true
}

// renameLocked changes the cluster name, and closes the routes that were opened under the old one.
func (r *Router) renameLocked(name string, dynamic bool, except *route) {
	r.name = name
	r.dynamic = dynamic
	r.closeRoutesLocked(peer.ClusterNameConflict, func(rt *route) bool {
		rt.renamed = true
		return rt != except
	})
	r.updateTopologyLocked()
}
