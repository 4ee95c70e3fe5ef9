package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/mesh/dial"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/module"
)

const (
	// routePendingFactor is how much more output may wait for a route than for a client.
	routePendingFactor = 2
	// routePayloadMargin is how many bytes a routed message may exceed the largest max_payload that is assumed of other
	// servers, which add headers.
	routePayloadMargin = 1 << 20
	maxRoutePing       = 30 * time.Second
)

// cluster owns the route listener and the connections to the other servers.
type cluster struct {
	*Node
	advertised bool // a peer's client URLs have been seen; used only by topologyChanged
}

func clusterComponent(n *Node) module.Component {
	c := &cluster{Node: n}
	return module.Component{
		Name:    "cluster",
		Enabled: configured.Routes,
		Start:   c.start,
		Listen:  func(*config.Options) error { return n.Router().Listen() },
		Prepare: func(_ context.Context, _, next *config.Options) (config.Change, error) {
			commit, err := n.Router().Prepare(c.options(next))
			if err != nil {
				return nil, err
			}
			return module.OnCommit(commit), nil
		},
		Monitor:  n.monitorCluster,
		LameDuck: func() { n.Router().LameDuck() },
		Stop: func(context.Context) {
			if r := n.Router(); r != nil {
				r.Close()
			}
		},
		ListenersDown: func() []string {
			if r := n.Router(); r != nil && r.Addr() != nil {
				return nil
			}
			return []string{"route"}
		},
	}
}

// Router returns the server's routes, or nil if it is not clustered or the cluster component has not started.
func (n *Node) Router() *routing.Router { return n.router.Load() }

// validateCluster refuses cluster options that the server cannot run with.
func validateCluster(o *config.Options) error {
	switch {
	case o.Cluster != nil && o.Cluster.Port == 0 && len(o.Cluster.Routes) > 0:
		return config.ErrRoutesAlone
	case !configured.Routes(o):
		return nil
	}
	return cmp.Or(validateRouteTLS(o.Cluster.TLS), routeOptions(o).Validate())
}

func (c *cluster) start(_ context.Context, o *config.Options) error {
	sessions := c.broker.Sessions()
	r, err := routing.New(routing.Config{
		ServerID: c.broker.ID(), ServerName: c.broker.Name(), Version: broker.NATSVersion,
		Dispatcher: sessions.Dispatcher(), Network: sessions.Network(), Log: c.log,
		OnTopology: c.topologyChanged, Missing: c.config.Modules.Missing(), OnDeployed: c.metDeployment,
	}, c.options(o))
	if err != nil {
		return err
	}
	r.Host().Activate(c.routeActivation())
	if a := o.Cluster.Authorization; a != nil && a.Password == configured.PublishedRoutePassword {
		c.log.Warnf("The route password is the container image's published default; set TRELLIS_ROUTE_PASSWORD")
	}
	name, _ := r.Name()
	c.topologyChanged(routing.Topology{Name: name})
	c.router.Store(r)
	module.Provide(c.host, r)
	return nil
}

// metDeployment stops the server, whose clients would bypass a transform among themselves even without routes.
func (c *cluster) metDeployment(transform, module string) {
	lack := errors.New("this server needs JetStream to run it: add a jetstream block, or make the server a leaf node")
	if module != "" {
		lack = buildinfo.Without(module)
	}
	if c.Failure() == nil {
		c.fail(fmt.Errorf("the cluster has the deployed transform %q, but %w", transform, lack))
	}
}

// topologyChanged tells the clients. They get no URLs until there has been another server to move to.
func (c *cluster) topologyChanged(t routing.Topology) {
	var own []string
	if c.advertised = c.advertised || len(t.ClientURLs) > 0; c.advertised {
		own = c.clientURLs()
	}
	c.broker.Sessions().SetClusterName(t.Name)
	c.broker.SetConnectURLs(own, without(t.ClientURLs, own))
	if w := c.webSockets.Load(); w != nil {
		if own = nil; c.advertised {
			own = w.urls()
		}
		w.clients.SetConnectURLs(own, without(t.WebSocketURLs, own))
	}
	if leafs := c.Leafs(); leafs != nil {
		leafs.SetCluster(t.Name, t.LeafURLs, t.WebSocketURLs)
	}
}

func without(urls, excluded []string) []string {
	return slices.DeleteFunc(slices.Clone(urls), func(url string) bool { return slices.Contains(excluded, url) })
}

// clientURLs returns the addresses at which clients reach this server.
func (c *cluster) clientURLs() []string {
	listener, listening := c.broker.Addr().(*net.TCPAddr)
	if !listening {
		return nil
	}
	client := &c.Options().Client
	return c.advertisedAddresses(listener, client.Host, client.Advertise)
}

// advertisedAddresses returns the addresses of a listener with the given host and advertise options.
func (n *Node) advertisedAddresses(listener *net.TCPAddr, listenHost, advertise string) (urls []string) {
	host, number, _ := peer.SplitAdvertise(advertise) // validated
	port := strconv.Itoa(cmp.Or(number, listener.Port))
	if host != "" || !listener.IP.IsUnspecified() {
		return []string{net.JoinHostPort(cmp.Or(host, listenHost), port)}
	}
	addrs, err := n.network.InterfaceAddrs()
	if err != nil {
		n.log.Warnf("Cannot list the network addresses to advertise to clients: %v", err)
	}
	for _, addr := range addrs {
		if network, ok := addr.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			urls = append(urls, net.JoinHostPort(network.IP.String(), port))
		}
	}
	return urls
}

func (c *cluster) options(o *config.Options) routing.Options {
	options := routeOptions(o)
	options.ClientURLs = c.clientURLs
	if w := c.webSockets.Load(); w != nil {
		options.WebSocketURLs = w.urls
	}
	if leafs := c.Leafs(); leafs != nil {
		options.LeafURLs = leafs.URLs
	}
	if options.TLS != nil {
		options.TLS.Config = c.certificates.Config(o.Cluster.TLS)
	}
	return options
}

// retryPolicy joins the retry options of one kind of connection with the server's error reports.
func retryPolicy(l *config.Limits, retries int, backoff bool) dial.Policy {
	return dial.Policy{
		Retries: retries, Backoff: backoff,
		ErrorReports: int(l.ConnectErrorReports), ReconnectErrorReports: int(l.ReconnectErrorReports),
	}
}

// routeOptions returns the router's options that follow from the configuration alone.
func routeOptions(o *config.Options) routing.Options {
	c, l := o.Cluster, &o.Limits
	r := routing.Options{
		Name: c.Name, Host: cmp.Or(c.Host, "0.0.0.0"), Port: int(max(c.Port, 0)), Advertise: c.Advertise,
		Routes: c.Routes, Permissions: c.Permissions, NoAdvertise: c.NoAdvertise,
		Retry:    retryPolicy(l, int(c.ConnectRetries), c.ConnectBackoff),
		PoolSize: int(cmp.Or(c.PoolSize, defaultPoolSize)), Accounts: c.Accounts,
		Compression: peerproto.Compression{
			Mode: cmp.Or(peerproto.Mode(c.Compression.Mode), peerproto.Accept), Thresholds: c.Compression.Thresholds,
		},
		Headers: !l.NoHeaders, MaxPayload: l.MaxPayload, Limits: routeLimits(o),
	}
	system := cmp.Or(o.System.Account, account.System)
	if r.PoolSize > 0 && !o.System.Disabled && !slices.Contains(r.Accounts, system) {
		r.Accounts = append(slices.Clone(r.Accounts), system)
	}
	if configured.JetStream(o) {
		r.JetStream, r.Domain = true, o.JetStream.Domain
	}
	addRouteSecurity(&r, c)
	return r
}

// Defaults that apply where an option is zero.
const (
	defaultPoolSize     = 3
	defaultMaxPending   = 64 << 20
	defaultPingMax      = 2
	defaultRouteTimeout = 2 * time.Second
)

func routeLimits(o *config.Options) peer.Limits {
	c, l := o.Cluster, &o.Limits
	policy := c.WriteTimeout
	if policy == "" || policy == config.WriteTimeoutDefault {
		policy = l.WriteTimeout
	}
	pending := max(l.MaxPending, defaultMaxPending) // which bounds max_payload
	return peer.Limits{
		MaxControlLine: configured.PeerControlLine(o),
		MaxPayload:     int(min(pending+routePayloadMargin, 1<<30)),
		MaxPending:     routePendingFactor * pending,
		WriteDeadline:  cmp.Or(c.WriteDeadline, l.WriteDeadline),
		CloseSlow:      policy == config.WriteTimeoutClose,
		PingInterval:   min(cmp.Or(max(c.PingInterval, 0), max(l.PingInterval, 0), maxRoutePing), maxRoutePing),
		PingMax:        int(cmp.Or(c.PingMax, l.PingMax, defaultPingMax)),
		MaxTraced:      int(o.Logging.MaxTracedMessage),
		TraceSystem:    o.Logging.TraceVerbose,
	}
}
