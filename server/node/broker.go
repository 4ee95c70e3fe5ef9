package node

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/plugins/module"
)

const (
	// refuseAll is the broker's MaxConnections value that admits no client.
	refuseAll = -1
	// noCache is a CacheMemory value too small for any entry.
	noCache = 1
)

// brokerComponent creates the broker. It routes messages for services at once, but has no listener yet.
func brokerComponent(n *Node) module.Component {
	return module.Component{
		Name: "broker",
		Start: func(_ context.Context, o *config.Options) (err error) {
			n.broker, err = broker.New(n.brokerOptions(o))
			if err != nil {
				return err
			}
			network := n.broker.Sessions().Network()
			network.SetReserve(n.descriptors)
			if !hostnet.IsSystem(n.network) {
				network.SetHost(n.network)
			}
			return nil
		},
		Stop: func(context.Context) {
			if n.broker != nil {
				n.broker.Shutdown() // already done by the clients component, unless the start failed before it
				contract.Of(n.broker).Drops().LogTotals()
			}
		},
	}
}

// brokerOptions returns the broker's complete options. The certificates of o must be active or prepared.
func (n *Node) brokerOptions(o *config.Options) broker.Options {
	b := configuredBrokerOptions(o)
	b.Accounts, b.Authenticator, b.Keys = n.accounts, n.logins, n.keys
	b.Logger, b.Clock, b.GitCommit = n.log, n.clock, buildinfo.Current().Commit
	b.DontListen = n.config.DontListen
	if t := o.Client.TLS; t != nil {
		b.TLS = &broker.TLS{
			Config:     n.certificates.Config(t),
			AllowPlain: o.Client.AllowNonTLS,
			First:      t.HandshakeFirst.Enabled,
			Fallback:   t.HandshakeFirst.Fallback,
			Timeout:    t.Timeout,
			MapUser:    t.VerifyAndMap,
			RateLimit:  int(t.RateLimit),
		}
	}
	return b
}

// configuredBrokerOptions returns the broker options that follow from the configuration alone.
func configuredBrokerOptions(o *config.Options) broker.Options {
	l := &o.Limits
	b := broker.Options{
		Host:            o.Client.Host,
		Port:            int(o.Client.Port),
		ClientAdvertise: o.Client.Advertise,
		ProxyProtocol:   o.Client.ProxyProtocol,
		ServerName:      o.Identity.Name,

		MaxConnections:        int(l.MaxConnections),
		MaxSubscriptions:      int(l.MaxSubscriptions),
		MaxSubscriptionTokens: int(l.MaxSubscriptionTokens),
		MaxControlLine:        int(l.MaxControlLine),
		MaxConnectLine:        int(o.ConnectLine()),
		MaxPayload:            int(l.MaxPayload),
		MaxPending:            l.MaxPending,
		MaxClosed:             int(l.MaxClosedClients),
		MaxTracedPayload:      int(o.Logging.MaxTracedMessage),
		TraceHeaders:          o.Logging.TraceHeaders,
		TraceSystem:           o.Logging.TraceVerbose,

		PingInterval:  l.PingInterval,
		PingMax:       int(l.PingMax),
		WriteDeadline: l.WriteDeadline,
		AuthTimeout:   o.AuthTimeout(),

		NoFastProducerStall: l.NoFastProducerStall,
		NoHeaderSupport:     l.NoHeaders,
		CacheMemory:         l.CacheMemory,

		NoAuthUser:        o.System.NoAuthUser,
		ImpliedNoAuthUser: hasAnonymousUser(o),
	}
	if j := o.JetStream; j != nil && j.Enabled {
		b.JetStream, b.Domain = true, j.Domain
	}
	if o.Proxies != nil {
		allowed := algorithm.Allowed(o.Operator.AllowedAlgorithms)
		isRuledOut := func(key string) bool { return allowed.CheckKey(key) != nil }
		b.TrustedProxies = slices.DeleteFunc(slices.Clone(o.Proxies.Trusted), isRuledOut)
	}
	for _, u := range o.AccountUsers() {
		if u.NKey != "" && u.NKey == b.NoAuthUser {
			b.NoAuthIsNKey = true
		}
	}
	if l.MaxConnections <= 0 {
		b.MaxConnections = refuseAll
	}
	if l.NoSublistCache {
		b.CacheMemory = noCache
	}
	if l.WriteTimeout == config.WriteTimeoutRetry {
		b.WriteTimeout = broker.RetryWrites
	}
	return b
}
