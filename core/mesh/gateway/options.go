package gateway

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/dial"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/logf"
	"github.com/trellismq/trellis/internal/base/redact"
)

// Config is the fixed environment of a [Manager].
type Config struct {
	ServerID, ServerName string
	Version              string // the nats-server version that this server reports
	Dispatcher           *delivery.Dispatcher
	Network              *netio.Network
	Router               *routing.Router // nil for a cluster of one server; it must not listen yet
	Log                  logf.Logger
	// Activation applies to the interest of other clusters.
	Activation peer.Activation
}

// Options are the settings of a [Manager]. A reload can change the TLS settings and the limits.
type Options struct {
	Name      string // of this cluster
	Host      string
	Port      int    // 0 for a free one
	Advertise string // host or host:port under which other clusters reach this server
	Remotes   []Remote
	// RejectUnknown refuses the clusters that are not among Remotes.
	RejectUnknown bool

	// Authenticate checks an inbound connection. It may block. Nil admits everyone.
	Authenticate func(user, password string, state *tls.ConnectionState) bool
	AuthTimeout  time.Duration
	// Credentials are sent to a cluster that asks for some and has none in its URLs. They may be nil.
	Credentials *url.Userinfo
	TLS         *routing.TLS

	Retry dial.Policy // only clusters that are not configured are given up

	// JetStream and Domain are as in routing.Options. The API is kept apart from every cluster of nats-servers.
	JetStream bool
	Domain    string

	Headers    bool
	MaxPayload int64 // as announced in INFO
	Limits     peer.Limits
}

// Remote is a configured cluster.
type Remote struct {
	Name string
	URLs []*url.URL
	TLS  *routing.TLS // nil for Options.TLS
}

// Validate reports the first problem that would make [New] fail.
func (o *Options) Validate() error {
	switch o.Name {
	case "":
		return errors.New("gateway has no name")
	case peerproto.NoOrigin:
		return fmt.Errorf("gateway name %q is reserved", o.Name)
	}
	for i, r := range o.Remotes {
		switch {
		case r.Name == "":
			return fmt.Errorf("gateway in the list %d has no name", i)
		case len(r.URLs) == 0:
			return fmt.Errorf("gateway %q has no URL", r.Name)
		case slices.ContainsFunc(o.Remotes[:i], func(other Remote) bool { return other.Name == r.Name }):
			return fmt.Errorf("gateway %q is listed twice; give one entry all its urls", r.Name)
		}
		for _, u := range r.URLs {
			if u.Hostname() == "" {
				return fmt.Errorf("URL %q of gateway %q has no host; write it as nats://host:port",
					redact.URL(u.String()), r.Name)
			}
		}
	}
	if _, _, err := peer.SplitAdvertise(o.Advertise); err != nil {
		return fmt.Errorf("invalid Gateway.Advertise value of %s, err=%w", o.Advertise, err)
	}
	return nil
}

// configured returns the entry for a cluster, or nil.
func (o *Options) configured(name string) *Remote {
	if i := slices.IndexFunc(o.Remotes, func(r Remote) bool { return r.Name == name }); i >= 0 {
		return &o.Remotes[i]
	}
	return nil
}

// tlsFor returns the TLS settings for dialling a cluster, or nil.
func (o *Options) tlsFor(name string) *routing.TLS {
	if r := o.configured(name); r != nil && r.TLS != nil {
		return r.TLS
	}
	return o.TLS
}
