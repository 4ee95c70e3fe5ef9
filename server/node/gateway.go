package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/mesh/gateway"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/monitor"
)

const maxGatewayPing = 15 * time.Second

// gatewayComponent owns the gateway listener and the connections to other clusters. It follows the cluster component,
// whose routes announce its address.
func gatewayComponent(n *Node) module.Component {
	return module.Component{
		Name:    "gateway",
		Enabled: configured.Gateways,
		Start:   n.startGateways,
		Listen: func(*config.Options) error {
			n.Gateways().Listen()
			return nil
		},
		Prepare: func(_ context.Context, _, next *config.Options) (config.Change, error) {
			options := gatewayOptions(next, n.gatewayTLS)
			return module.OnCommit(func() { n.Gateways().Reload(options) }), nil
		},
		Monitor: func(s *monitor.Source) { s.Gateways = n.gatewaySnapshot },
		Stop: func(context.Context) {
			if m := n.Gateways(); m != nil {
				m.Close()
			}
		},
		ListenersDown: func() []string {
			if m := n.Gateways(); m != nil && m.Addr() != nil {
				return nil
			}
			return []string{"gateway"}
		},
	}
}

// Gateways returns the server's gateways, or nil if it has none or their component has not started.
func (n *Node) Gateways() *gateway.Manager { return n.gateways.Load() }

// validateGateway refuses gateway options that the server cannot run with, and gives the cluster the gateway's name.
func validateGateway(o *config.Options) error {
	if !configured.Gateways(o) {
		return nil
	}
	g, options := o.Gateway, gatewayOptions(o, routeTLS)
	if err := options.Validate(); err != nil {
		return err
	}
	switch {
	case g.Port == 0:
		return fmt.Errorf("gateway %q has no port specified (select -1 for random port)", g.Name)
	case o.Cluster != nil && o.Cluster.Name != "" && o.Cluster.Name != g.Name:
		return errors.New("cluster name conflicts between cluster and gateway definitions")
	case validateRouteTLS(g.TLS) != nil:
		return errors.New("the tls block of the gateway needs cert_file and key_file")
	}
	if o.Cluster != nil {
		o.Cluster.Name = g.Name
	}
	return nil
}

func (n *Node) startGateways(_ context.Context, o *config.Options) error {
	sessions := n.broker.Sessions()
	m, err := gateway.New(gateway.Config{
		ServerID: n.broker.ID(), ServerName: n.broker.Name(), Version: broker.NATSVersion,
		Dispatcher: sessions.Dispatcher(), Network: sessions.Network(), Router: n.Router(), Log: n.log,
		Activation: n.gatewayActivation(),
	}, gatewayOptions(o, n.gatewayTLS))
	if err != nil {
		return err
	}
	sessions.SetClusterName(o.Gateway.Name)
	n.gateways.Store(m)
	module.Provide(n.host, m)
	return nil
}

func (n *Node) gatewayTLS(block *config.TLS) *routing.TLS {
	t := routeTLS(block)
	t.Config = n.certificates.Config(block)
	return t
}

// gatewayOptions returns the manager's options. Gateways authenticate, and are limited, like routes.
func gatewayOptions(o *config.Options, tlsOf func(*config.TLS) *routing.TLS) gateway.Options {
	g, l := o.Gateway, &o.Limits
	options := gateway.Options{
		Name: g.Name, Host: cmp.Or(g.Host, "0.0.0.0"), Port: int(max(g.Port, 0)), Advertise: g.Advertise,
		RejectUnknown: g.RejectUnknown, Retry: retryPolicy(l, int(g.ConnectRetries), g.ConnectBackoff),
		Headers: !l.NoHeaders, MaxPayload: l.MaxPayload,
	}
	if configured.JetStream(o) {
		options.JetStream, options.Domain = true, o.JetStream.Domain
	}
	asCluster := config.Cluster{
		Authorization: g.Authorization, TLS: g.TLS, WriteDeadline: g.WriteDeadline, WriteTimeout: g.WriteTimeout,
		PingInterval: g.PingInterval, PingMax: max(g.PingMax, 0),
	}
	for _, r := range g.Remotes {
		remote := gateway.Remote{Name: r.Name, URLs: r.URLs}
		if r.TLS != nil {
			remote.TLS = tlsOf(r.TLS)
		}
		options.Remotes, asCluster.Routes = append(options.Remotes, remote), append(asCluster.Routes, r.URLs...)
	}
	if g.TLS != nil {
		options.TLS = tlsOf(g.TLS)
	}
	var security routing.Options
	addRouteSecurity(&security, &asCluster)
	options.Authenticate, options.AuthTimeout = security.Authenticate, security.AuthTimeout
	if a := g.Authorization; a != nil && a.User != "" {
		options.Credentials = security.Credentials
	}
	options.Limits = routeLimits(&config.Options{Cluster: &asCluster, Limits: o.Limits, Logging: o.Logging})
	options.Limits.PingInterval = min(options.Limits.PingInterval, maxGatewayPing)
	return options
}

// watchServers returns system.Options.WatchRoutes, or nil for a server without routes and gateways. A server of another
// cluster never counts as gone because of one connection; it drops out when its heartbeats end.
func (n *Node) watchServers() func(changed func(serverID string, joined bool)) (cancel func()) {
	r, m := n.Router(), n.Gateways()
	if r == nil && m == nil {
		return nil
	}
	return func(changed func(string, bool)) func() {
		cancelRoutes, cancelGateways := func() {}, func() {}
		if r != nil {
			cancelRoutes = r.Observe(func(server routing.Server, joined bool) { changed(server.ID, joined) })
		}
		if m != nil {
			cancelGateways = m.Observe(func(id string) {
				changed(id, true)
				n.metaGroup().Discover()
			})
		}
		return func() {
			cancelRoutes()
			cancelGateways()
		}
	}
}
