package broker

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/sdk/auth"
)

// Options configure a broker. The zero value of every field means its default.
type Options struct {
	Host string // listen address, default 0.0.0.0
	Port int    // default 4222; -1 picks a free one
	// DontListen opens no listener. In-process connections and Attach still work.
	DontListen bool
	// ProxyProtocol takes the client's address from a PROXY header of version 1 or 2.
	ProxyProtocol   bool
	ClientAdvertise string // host or host:port that INFO gives clients
	ServerName      string // default: the server id
	Keys            *Keys  // default: new ones
	GitCommit       string
	TLS             *TLS // of the listener; nil: plain connections only

	MaxConnections        int   // default 65536; negative admits no client
	MaxSubscriptions      int   // per connection, default unlimited
	MaxSubscriptionTokens int   // per subject, default unlimited
	MaxControlLine        int   // bytes, default 4096
	MaxConnectLine        int   // bytes, default MaxControlLine
	MaxPayload            int   // bytes of header and body, default 1 MiB; negative: unlimited
	MaxPending            int64 // bytes queued per connection, default 64 MiB
	MaxClosed             int   // closed connections remembered for monitoring, default 10,000; negative: none
	MaxTracedPayload      int   // bytes of a payload in trace lines, default all
	TraceHeaders          bool  // trace lines show headers instead of payloads
	TraceSystem           bool  // the system account's connections are traced, too

	PingInterval  time.Duration // default 2 m
	PingMax       int           // unanswered PINGs, default 2
	WriteDeadline time.Duration // default 10 s
	WriteTimeout  WriteTimeout
	AuthTimeout   time.Duration // default 2 s, with TLS its timeout plus 1 s

	NoFastProducerStall bool
	NoHeaderSupport     bool
	// CacheMemory bounds the subject match caches of all connections, in bytes; default 64 MiB.
	CacheMemory int64

	Accounts *account.Set // default: the default and the system account
	// Authenticator checks credentials; nil admits every client.
	Authenticator Authenticator
	// NoAuthUser is the user of clients that send no credentials. NoAuthIsNKey says that it is an nkey.
	// ImpliedNoAuthUser says that the operator did not configure it, so INFO still requires authentication.
	NoAuthUser        string
	NoAuthIsNKey      bool
	ImpliedNoAuthUser bool
	// TrustedProxies are the public nkeys, of any type, of proxies that may vouch
	// for clients.
	TrustedProxies []string

	// JetStream and Domain only set those members of INFO, for a program that serves the JetStream API itself.
	// They start nothing: for a server with JetStream, use package server.
	JetStream bool
	Domain    string

	Logger Logger      // default: silent
	Clock  clock.Clock // default: the machine's
}

// Authenticator checks the credentials of connections. Authenticate runs on its own goroutine for each attempt, and
// must return when ctx ends.
type Authenticator interface {
	Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error)
	// Required reports whether clients must currently send credentials. If not, it accepts every attempt.
	Required() bool
	// NeedsNonce reports whether connections get a nonce to sign.
	NeedsNonce() bool
}

// WriteTimeout is the policy for a client that misses the write deadline.
type WriteTimeout uint8

// The policies.
const (
	CloseOnTimeout WriteTimeout = iota
	RetryWrites
)

// Defaults of [Options].
const (
	DefaultHost           = "0.0.0.0"
	DefaultPort           = 4222
	DefaultMaxConnections = 64 << 10
	DefaultMaxControlLine = 4096
	DefaultMaxPayload     = 1 << 20
	DefaultMaxPending     = 64 << 20
	DefaultMaxClosed      = 10_000
	DefaultPingInterval   = 2 * time.Minute
	DefaultPingMax        = 2
	DefaultWriteDeadline  = 10 * time.Second
	DefaultAuthTimeout    = 2 * time.Second
	DefaultCacheMemory    = delivery.DefaultCacheMemory
)

func (o *Options) setDefaults() {
	setDefault(&o.Host, DefaultHost)
	setDefault(&o.Port, DefaultPort)
	setDefault(&o.MaxConnections, DefaultMaxConnections)
	setDefault(&o.MaxControlLine, DefaultMaxControlLine)
	setDefault(&o.MaxPayload, DefaultMaxPayload)
	setDefault(&o.MaxPending, DefaultMaxPending)
	setDefault(&o.MaxClosed, DefaultMaxClosed)
	setDefault(&o.PingInterval, DefaultPingInterval)
	setDefault(&o.PingMax, DefaultPingMax)
	setDefault(&o.WriteDeadline, DefaultWriteDeadline)
	if o.TLS != nil {
		setDefault(&o.AuthTimeout, o.TLS.withDefaults().Timeout+time.Second)
	}
	setDefault(&o.AuthTimeout, DefaultAuthTimeout)
	setDefault(&o.CacheMemory, DefaultCacheMemory)
	if o.Logger == nil {
		o.Logger = silent{}
	}
	if o.Clock == nil {
		o.Clock = clock.System()
	}
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}
