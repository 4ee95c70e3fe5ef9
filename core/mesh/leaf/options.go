package leaf

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/url"
	"time"

	"github.com/trellismq/trellis/core/mesh/dial"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/auth"
)

// Config is the fixed environment of a [Manager].
type Config struct {
	ServerID, ServerName string
	Version              string // the nats-server version that this server reports
	APILevel             int
	Sessions             *session.Manager
	// LoadAccount makes an account known that a JWT defines. It may block.
	LoadAccount func(ctx context.Context, name string) error
	// HasJetStream reports whether an account uses this server's JetStream.
	HasJetStream func(account string) bool
	// LocalSubjects returns the subjects of an account that are not sent to another JetStream domain. It may be nil.
	LocalSubjects func(account string) []string
	// Extension returns the server's current part in extending a JetStream domain. Nil means none. If it is set,
	// Extended is called when a connection of the system account has extended the domain. Neither may block.
	Extension func() Extension
	Extended  func()
}

// Options are the settings of a [Manager].
type Options struct {
	// Listener is nil if the server accepts no leaf nodes. A reload cannot add it or change its address.
	Listener *Listener
	Remotes  []Remote

	// StandaloneName stands for the cluster name of a server that is not in a cluster. It may be empty.
	StandaloneName string
	Isolate        bool
	Gateways       bool // replies that came through a gateway must return here
	Clustered      bool // the server has routes
	JetStream      JetStream

	Reconnect time.Duration
	Retry     dial.Policy // remotes are never given up

	Headers bool
	Limits  peer.Limits
}

// JetStream holds the settings that keep the JetStream systems of the two sides apart.
type JetStream struct {
	Enabled bool
	// Clustered is set if the server, or the cluster that it belongs to, has a meta group that leaf nodes may join.
	Clustered bool
	Domain    string
	// Shared lists the accounts whose JetStream API crosses their connections without a domain.
	Shared []string
	// Forwarded lists the accounts whose default domain is Domain, and which use it on the other side.
	Forwarded []string
	// Private lists the subjects of replication in the system account, which cross only in an extended domain.
	Private []string
}

// Listener holds the settings of accepted connections.
type Listener struct {
	Host        string
	Port        int // 0 for a free one
	Advertise   string
	NoAdvertise bool
	MinVersion  string
	Compression peerproto.Compression
	TLS         *TLS
	// WebSocketPins takes the place of TLS.Pins on the WebSocket port.
	WebSocketPins Pins

	// Authenticate replaces the authenticators of clients if it is not nil. It may block.
	Authenticate  func(*auth.Attempt) auth.Verdict
	AuthTimeout   time.Duration
	ProxyRequired bool
	// Account is used if the server requires no credentials.
	Account string
}

// TLS holds the TLS settings of a listener, a remote or a proxy.
type TLS struct {
	Config  *tls.Config
	Timeout time.Duration
	// First starts the handshake before INFO. A listener with a Fallback sends INFO if none starts within that time.
	First    bool
	Fallback time.Duration
	MapUser  bool
	Pins     Pins
}

// Pins reports whether the certificate of an established connection is pinned. Nil admits every certificate.
type Pins func(*tls.ConnectionState) bool

func (p Pins) admit(state *tls.ConnectionState) bool { return p == nil || p(state) }

// Remote is a server that this one dials.
type Remote struct {
	// Name identifies the remote in logs and across reloads. It holds no secret.
	Name            string
	URLs            []*url.URL
	Shuffle         bool
	Discover        bool // the other servers of its cluster are tried too
	Account         string
	CredentialsFile string
	Seed            string
	TLS             *TLS
	Proxy           *Proxy
	Compression     peerproto.Compression

	WebSocketCompression, WebSocketNoMasking bool

	Hub                       bool // this server is the hub
	Isolate, RequestIsolation bool
	DenyImports, DenyExports  []string

	DialTimeout, InfoTimeout time.Duration

	// Migrate moves the account's stream leaders away once dialling has failed for MigrateDelay.
	Migrate      bool
	MigrateDelay time.Duration
}

// Proxy is an HTTP proxy.
type Proxy struct {
	URL            *url.URL
	User, Password string
	Timeout        time.Duration
	TLS            *tls.Config // may be nil
}

// Validate reports the first problem that would make [New] or [Manager.Prepare] fail.
func (o *Options) Validate() error {
	if l := o.Listener; l != nil {
		if _, _, err := peer.SplitAdvertise(l.Advertise); err != nil {
			return fmt.Errorf("invalid leafnode advertise value %q: %w", l.Advertise, err)
		}
		if err := l.Compression.Validate(); err != nil {
			return err
		}
	}
	for _, r := range o.Remotes {
		if len(r.URLs) == 0 {
			return fmt.Errorf("leafnode remote %s has no url", r.Name)
		}
		for _, u := range r.URLs {
			if isWebSocket(u) != isWebSocket(r.URLs[0]) {
				return fmt.Errorf("remote leaf node configuration cannot have a mix of websocket and non-websocket "+
					"urls: %q and %q", redact.URL(r.URLs[0].String()), redact.URL(u.String()))
			}
			if u.Hostname() == "" {
				return fmt.Errorf("leafnode remote %q has no host; write it as nats://host:port",
					redact.URL(u.String()))
			}
		}
		if err := r.Compression.Validate(); err != nil {
			return err
		}
	}
	return nil
}
