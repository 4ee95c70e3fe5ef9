package broker

import (
	"runtime"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/session/natsclient"
)

// NATSVersion is the version of nats-server whose behaviour the broker has. Clients enable features by it.
const NATSVersion = "2.15.3"

// apiLevel is the JetStream API level of that version.
const apiLevel = 5

// Info is the INFO document that clients receive.
type Info natsclient.Info

// settings are the reloadable options, in the form that each part takes.
type settings struct {
	delivery delivery.Limits
	session  session.Settings
	nats     natsclient.Settings
}

// resolve converts options whose defaults are set.
func (b *Broker) resolve(o *Options) (settings, error) {
	advertised, err := parseAdvertise(o.ClientAdvertise)
	if err != nil {
		return settings{}, err
	}
	proxies, err := session.ParseTrustedProxies(o.TrustedProxies)
	if err != nil {
		return settings{}, err
	}
	host, port := o.Host, 0
	if advertised.host != "" {
		host, port = advertised.host, advertised.port
	}
	return settings{
		delivery: delivery.Limits{MaxPayload: int64(o.MaxPayload), NoStall: o.NoFastProducerStall},
		session: session.Settings{
			MaxConnections: o.MaxConnections, MaxSubscriptions: o.MaxSubscriptions,
			MaxSubscriptionTokens: o.MaxSubscriptionTokens, MaxPayload: o.MaxPayload,
			Output:      outbox.Limits{MaxPending: o.MaxPending, Deadline: o.WriteDeadline},
			RetryWrites: o.WriteTimeout == RetryWrites,
			AuthTimeout: o.AuthTimeout, NoAuthUser: o.NoAuthUser, NoAuthIsNKey: o.NoAuthIsNKey, TrustedProxies: proxies,
			TraceSystem: o.TraceSystem,
		},
		nats: natsclient.Settings{
			Info: natsclient.Info{
				ServerID: b.id, ServerName: o.ServerName, Version: NATSVersion, Proto: 1, GitCommit: o.GitCommit,
				Go: runtime.Version(), Host: host, Port: port, Headers: !o.NoHeaderSupport, MaxPayload: o.MaxPayload,
				JetStream: o.JetStream, Domain: o.Domain, APILevel: apiLevel, XKey: b.xkey,
			},
			TLS:      (*session.TLS)(o.TLS.withDefaults()),
			HideAuth: o.NoAuthUser != "" && !o.ImpliedNoAuthUser, HideClientIP: o.ProxyProtocol,
			MaxControlLine: o.MaxControlLine, MaxConnectLine: o.MaxConnectLine,
			PingInterval: o.PingInterval, PingMax: o.PingMax,
			MaxTracedPayload: o.MaxTracedPayload, TraceHeaders: o.TraceHeaders,
		},
	}, nil
}

// MaxPayload returns the limit in bytes for header and body of a message, negative for none.
func (b *Broker) MaxPayload() int { return b.sessions.Settings().MaxPayload }

// SetConnectURLs replaces the client URLs of this server and of the others in its cluster, and sends them to clients.
func (b *Broker) SetConnectURLs(own, others []string) { b.nats.SetConnectURLs(own, others) }
