package routing

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/dial"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/logf"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/auth"
)

// maxPoolSize bounds the pool of this server and of its peers.
const maxPoolSize = 1024

// Config is the fixed environment of a [Router].
type Config struct {
	ServerID, ServerName string
	Version              string // the nats-server version that this server reports
	Dispatcher           *delivery.Dispatcher
	Network              *netio.Network
	Log                  logf.Logger
	// OnTopology is called, one call at a time, when the cluster's name or its URLs change.
	OnTopology func(Topology)
	// Missing names the built-in modules that the program lacks.
	Missing []string
	// OnDeployed, if set, is called like OnTopology when the cluster has a deployed transform that this server cannot
	// run. module is the one of Missing that it needs, or "" if JetStream is only off.
	OnDeployed func(transform, module string)
}

// Topology is what clients are told about the cluster.
type Topology struct {
	Name string
	// ClientURLs are the sorted client addresses of the other servers.
	ClientURLs []string
	// LeafURLs are the sorted addresses at which the other servers accept leaf nodes.
	LeafURLs []string
	// WebSocketURLs are the sorted WebSocket addresses of the other servers.
	WebSocketURLs []string
}

// Options are the settings of a [Router]. A reload can change all but Host and Port.
type Options struct {
	Name      string // generated if empty
	Host      string
	Port      int    // 0 for a free one
	Advertise string // host or host:port under which other servers reach this one
	Routes    []*url.URL

	// Authenticate checks an accepted route. It may block. Nil admits everyone.
	Authenticate func(user, password string, state *tls.ConnectionState) bool
	AuthTimeout  time.Duration
	// Credentials are sent to servers that were learned by gossip and ask for them.
	Credentials *url.Userinfo
	TLS         *TLS
	// Permissions hold the imports as publish rules and the exports as subscribe rules.
	Permissions *auth.Permissions

	// ClientURLs returns the addresses of this server's client listener.
	ClientURLs func() []string
	// LeafURLs returns the address of this server's leaf node listener, or nothing. It may be nil.
	LeafURLs func() []string
	// WebSocketURLs returns the addresses of this server's WebSocket listener. It may be nil.
	WebSocketURLs func() []string
	// NoAdvertise keeps this server's client addresses from its peers, and theirs from its clients.
	NoAdvertise bool

	Retry dial.Policy // only routes learned by gossip are given up

	PoolSize    int      // 0 or less turns pooling off
	Accounts    []string // with a dedicated connection
	Compression peerproto.Compression

	// JetStream is set if this server has clustered JetStream, in Domain. Its API is then kept apart from that of any
	// nats-server with JetStream.
	JetStream bool
	Domain    string

	Headers    bool
	MaxPayload int64 // as announced in INFO
	Limits     peer.Limits
}

// ErrUnpinned means that a reload has removed the peer's certificate from the pinned ones during a handshake.
var ErrUnpinned = errors.New("the certificate is no longer pinned")

// TLS are the TLS settings of routes.
type TLS struct {
	Config  *tls.Config // for both roles
	Timeout time.Duration
	// Trusts reports whether an established connection may stay after a reload.
	Trusts func(*tls.ConnectionState) bool
}

// settings are validated options. They are immutable.
type settings struct {
	Options
	permissions   *account.Permissions
	advertiseHost string // empty for none
	advertisePort int    // 0 for the listener's

	foreignPermissions *account.Permissions // for routes to nats-servers with JetStream
}

// Validate reports the first problem that would make [New] or [Router.Prepare] fail.
func (o Options) Validate() error {
	_, err := o.compile()
	return err
}

func (o Options) compile() (*settings, error) {
	s := &settings{Options: o}
	s.PoolSize = max(o.PoolSize, 0)
	switch {
	case o.PoolSize > maxPoolSize:
		return nil, fmt.Errorf("pool_size %d exceeds the maximum of %d", o.PoolSize, maxPoolSize)
	case s.PoolSize == 0 && len(o.Accounts) > 0:
		return nil, errors.New("pool_size cannot be negative if pinned accounts are specified")
	}
	for i, name := range o.Accounts {
		if slices.Contains(o.Accounts[:i], name) {
			return nil, fmt.Errorf("found duplicate account name %q in pinned accounts list %q", name, o.Accounts)
		}
	}
	for _, u := range o.Routes {
		if u.Hostname() == "" {
			return nil, fmt.Errorf("route %q has no host; write it as nats://host:port", redact.URL(u.String()))
		}
	}
	err := o.Compression.Validate()
	if err != nil {
		return nil, err
	}
	s.advertiseHost, s.advertisePort, err = peer.SplitAdvertise(o.Advertise)
	if err != nil {
		return nil, fmt.Errorf("invalid Cluster.Advertise value of %s, err=%w", o.Advertise, err)
	}
	s.permissions, err = account.Compile(o.Permissions)
	if err == nil && o.JetStream {
		s.foreignPermissions, err = account.Compile(withoutJetStream(o.Permissions, o.Domain))
	}
	return s, err
}

// PoolIndex returns the connection of a pool on which a server announces the interest of an account.
func PoolIndex(account string, poolSize int) int {
	hash := uint32(2166136261) // FNV-1a
	for i := range len(account) {
		hash = (hash ^ uint32(account[i])) * 16777619
	}
	return int(hash % uint32(max(poolSize, 1)))
}
