package node

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/mesh/leaf"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

const (
	defaultLeafTimeout = time.Second
	defaultLeafPing    = 2 * time.Minute
	jetStreamAPILevel  = 5
)

// replicationSubjects are those of nats-server's clustered JetStream, and of ours.
var replicationSubjects = []string{"$JSC.>", "$NRG.>", "$TRL.>"}

// leafNodes owns the leaf node listener and the connections to remotes.
type leafNodes struct{ *Node }

func leafComponent(n *Node) module.Component {
	l := leafNodes{n}
	return module.Component{
		Name:    "leafnodes",
		Enabled: func(o *config.Options) bool { return o.LeafNodes != nil },
		Start:   l.start,
		Listen:  func(*config.Options) error { return n.Leafs().Listen() },
		Prepare: func(_ context.Context, _, next *config.Options) (config.Change, error) {
			commit, err := n.Leafs().Prepare(l.options(next))
			if err != nil {
				return nil, err
			}
			return module.OnCommit(commit), nil
		},
		Monitor:  n.monitorLeafs,
		LameDuck: func() { n.Leafs().LameDuck() },
		Stop: func(context.Context) {
			if m := n.Leafs(); m != nil {
				m.Close()
			}
		},
		ListenersDown: func() []string {
			if m := n.Leafs(); n.Options().LeafNodes.Port == 0 || m != nil && m.Addr() != nil {
				return nil
			}
			return []string{"leafnode"}
		},
	}
}

// Leafs returns the server's leaf node connections, or nil without a leafnodes block.
func (n *Node) Leafs() *leaf.Manager { return n.leafs.Load() }

func (l leafNodes) start(_ context.Context, o *config.Options) error {
	m, err := leaf.New(leaf.Config{
		ServerID: l.broker.ID(), ServerName: l.broker.Name(), Version: broker.NATSVersion, APILevel: jetStreamAPILevel,
		Sessions: l.broker.Sessions(), LoadAccount: l.loadAccount,
		HasJetStream:  func(account string) bool { return configured.JetStreamIn(l.Options(), l.accounts, account) },
		LocalSubjects: l.localSubjects,
		Extension:     l.metaGroup().Extension, Extended: l.metaGroup().Discover,
	}, l.options(o))
	l.leafs.Store(m)
	module.Provide(l.host, m)
	return err
}

func (l leafNodes) localSubjects(account string) []string {
	if mqtt, found := module.Find[wiring.MQTT](l.host); found {
		return mqtt.LocalSubjects(account)
	}
	return nil
}

func (l leafNodes) loadAccount(ctx context.Context, name string) error {
	_, known := l.accounts.Lookup(name)
	mayBeForgotten := l.Options().AccountTemplate(name) != nil
	if known && !mayBeForgotten {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, jwtReloadTimeout)
	defer cancel()
	return l.jwtAccounts.Load(ctx, name)
}

// validateLeafs refuses leaf node options that the server cannot run with.
func validateLeafs(o *config.Options) error {
	c := o.LeafNodes
	if c == nil {
		return nil
	}
	if c.Port != 0 && lacksCertificate(c.TLS) {
		return errors.New("the tls block of leafnodes needs cert_file and key_file")
	}
	if c.Port != 0 && configured.Gateways(o) && (o.System.Account == "" || o.System.Disabled) {
		return errors.New("leaf nodes and gateways (both being defined) require a system account to also be configured")
	}
	options := leafNodes{}.options(o)
	return cmp.Or(validateLeafAuthorization(o), options.Validate())
}

// options returns the manager's options. Without a node, their TLS settings lack the certificates.
func (l leafNodes) options(o *config.Options) leaf.Options {
	c := o.LeafNodes
	options := leaf.Options{
		Isolate: c.IsolateInterest, Gateways: configured.Gateways(o), Clustered: configured.Routes(o),
		Reconnect: positiveOr(c.Reconnect, defaultLeafTimeout),
		Retry:     retryPolicy(&o.Limits, 0, false),
		Headers:   !o.Limits.NoHeaders, Limits: leafLimits(o), JetStream: leaf.JetStream{Private: replicationSubjects},
	}
	if len(c.Remotes) > 0 && !strings.ContainsAny(o.Identity.Name, " \t") && o.Identity.Name != peerproto.NoOrigin {
		options.StandaloneName = o.Identity.Name
	}
	if configured.Gateways(o) {
		options.StandaloneName = configured.ClusterName(o)
	}
	if configured.JetStream(o) {
		options.JetStream.Enabled, options.JetStream.Domain = true, o.JetStream.Domain
		options.JetStream.Clustered = configured.Replicated(o)
	} else if configured.RelaysExtension(o) {
		options.JetStream.Domain = o.JetStream.Domain
		options.JetStream.Clustered = true
	}
	for name, domain := range o.DefaultJSDomain {
		if domain == "" {
			options.JetStream.Shared = append(options.JetStream.Shared, name)
		} else if domain == options.JetStream.Domain {
			options.JetStream.Forwarded = append(options.JetStream.Forwarded, name)
		}
	}
	if c.Port != 0 {
		options.Listener = &leaf.Listener{
			Host: cmp.Or(c.Host, "0.0.0.0"), Port: int(max(c.Port,
				0)), Advertise: c.Advertise, NoAdvertise: c.NoAdvertise,
			MinVersion: c.MinVersion, Compression: leafCompression(c.Compression), TLS: l.tls(c.TLS),
		}
		if o.WebSocket != nil {
			options.Listener.WebSocketPins = leafPins(o.WebSocket.TLS)
		}
		addLeafAuthorization(options.Listener, o)
	}
	for _, r := range c.Remotes {
		if !r.Disabled {
			options.Remotes = append(options.Remotes, l.remote(r, c))
		}
	}
	return options
}

func (l leafNodes) remote(r *config.Remote, c *config.LeafNodes) leaf.Remote {
	remote := leaf.Remote{
		Name: r.String(), URLs: r.URLs, Shuffle: !r.NoRandomize, Discover: !r.IgnoreDiscovered,
		Account: cmp.Or(r.Account, account.Default), CredentialsFile: r.Credentials, Seed: r.NKey,
		TLS: l.tls(r.TLS), Compression: leafCompression(r.Compression),
		WebSocketCompression: r.WSCompression, WebSocketNoMasking: r.WSNoMasking,
		Hub: r.Hub, Isolate: r.IsolateInterest, RequestIsolation: r.RequestIsolation,
		DenyImports: r.DenyImports, DenyExports: r.DenyExports,
		DialTimeout: positiveOr(r.DialTimeout, positiveOr(c.DialTimeout, defaultLeafTimeout)),
		InfoTimeout: positiveOr(r.FirstInfoTimeout, defaultLeafTimeout),
		Migrate:     r.MigrateJS.Enabled, MigrateDelay: r.MigrateJS.Delay,
	}
	if p := r.Proxy; p != nil && p.URL != "" {
		address, _ := url.Parse(p.URL) // the configuration has checked it
		remote.Proxy = &leaf.Proxy{URL: address, User: p.User, Password: p.Password, Timeout: p.Timeout}
		if t := l.tls(p.TLS); t != nil {
			remote.Proxy.TLS = t.Config
		}
	}
	return remote
}

func (l leafNodes) tls(t *config.TLS) *leaf.TLS {
	if t == nil {
		return nil
	}
	settings := &leaf.TLS{
		Timeout: positiveOr(t.Timeout, defaultRouteTimeout), MapUser: t.VerifyAndMap,
		First: t.HandshakeFirst.Enabled, Fallback: t.HandshakeFirst.Fallback, Pins: leafPins(t),
	}
	if l.Node != nil {
		settings.Config = l.certificates.Config(t)
	}
	return settings
}

func leafCompression(c config.Compression) peerproto.Compression {
	return peerproto.Compression{Mode: cmp.Or(peerproto.Mode(c.Mode), peerproto.Auto), Thresholds: c.Thresholds}
}

func leafLimits(o *config.Options) peer.Limits {
	c, l := o.LeafNodes, &o.Limits
	policy := c.WriteTimeout
	if policy == "" || policy == config.WriteTimeoutDefault {
		policy = l.WriteTimeout
	}
	return peer.Limits{
		MaxControlLine: configured.PeerControlLine(o),
		MaxConnectLine: int(o.ConnectLine()),
		MaxPayload:     int(positiveOr(l.MaxPayload, defaultMaxPending)),
		MaxPending:     routePendingFactor * max(l.MaxPending, defaultMaxPending),
		WriteDeadline:  cmp.Or(c.WriteDeadline, l.WriteDeadline),
		CloseSlow:      policy == config.WriteTimeoutClose,
		PingInterval:   positiveOr(c.PingInterval, positiveOr(l.PingInterval, defaultLeafPing)),
		PingMax:        int(cmp.Or(max(c.PingMax, 0), l.PingMax, defaultPingMax)),
		MaxTraced:      int(o.Logging.MaxTracedMessage),
		TraceSystem:    o.Logging.TraceVerbose,
	}
}

func positiveOr[T ~int64](value, fallback T) T {
	if value > 0 {
		return value
	}
	return fallback
}
