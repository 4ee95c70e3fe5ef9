package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"sync/atomic"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
)

// Logger receives the package's log lines. Implementations are safe for concurrent use.
type Logger interface {
	Noticef(format string, args ...any)
	Warnf(format string, args ...any)
	Errorf(format string, args ...any)
}

// Environment holds the dependencies of a Keeper.
type Environment struct {
	// Log is required.
	Log Logger
	// Clock schedules the renewal of staples; default: the system clock.
	Clock clock.Clock
	// Report receives the findings of the OCSP check of peers. It must not block. It is optional.
	Report func(Finding)
	// Revoked is called when a server certificate is revoked and the configuration requires a shutdown. It must not
	// wait for the shutdown. It is required.
	Revoked func(error)
}

// Keeper holds a server's certificates: the current ones, and during a reload their replacements. It is a config.Owner.
// Prepare and its change must be used by one goroutine at a time; all other methods are safe for concurrent use.
type Keeper struct {
	env        Environment
	ocspClient *ocspClient
	current    atomic.Pointer[blockSet]
	prepared   atomic.Pointer[blockSet]
}

var _ config.Owner = (*Keeper)(nil)

// NewKeeper makes a Keeper without certificates. Prepare adds them.
func NewKeeper(env Environment) *Keeper {
	if env.Clock == nil {
		env.Clock = clock.System()
	}
	if env.Report == nil {
		env.Report = func(Finding) {}
	}
	return &Keeper{env: env, ocspClient: newOCSPClient(env.Clock)}
}

// Prepare prepares the certificates of next, which were loaded with the options, and fetches the required staples. A
// missing staple is an error, and so is a revoked certificate if the mode forbids running with one. Nothing changes
// before Commit.
func (k *Keeper) Prepare(ctx context.Context, _, next *config.Options) (config.Change, error) {
	g, err := k.buildAll(ctx, next)
	if err != nil {
		return nil, err
	}
	k.prepared.Store(g)
	return &change{keeper: k, next: g}, nil
}

// Config returns the configuration for a tls block of the active options, or of those being prepared: that of clients,
// routes, gateways, leaf nodes or a remote. It is nil for any other block. The configurations of connections between
// servers work for both ends of a handshake.
func (k *Keeper) Config(block *config.TLS) *tls.Config {
	for _, set := range []*blockSet{k.prepared.Load(), k.current.Load()} {
		for _, g := range set.all() {
			if g.block == block {
				return g.client
			}
		}
	}
	return nil
}

var errNoTLS = errors.New("TLS is not configured")

// Monitoring returns the configuration of the HTTPS monitoring listener. Each handshake uses the client listener's
// current certificates. It requests a client certificate only if those are checked for revocation.
func (k *Keeper) Monitoring() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			if g := k.current.Load().all()[clientBlock]; g != nil && g.monitoring != nil {
				return g.monitoring, nil
			}
			return nil, errNoTLS
		},
	}
}

// PeerCache returns the statistics of the peer response cache, and false if there is no cache.
func (k *Keeper) PeerCache() (CacheStatistics, bool) {
	g := k.current.Load()
	if g == nil || g.cache == nil || !g.cache.local() {
		return CacheStatistics{}, false
	}
	return g.cache.statistics(), true
}

// Close stops renewing staples and saves the cache. Handshakes continue with the existing staples.
func (k *Keeper) Close() {
	k.current.Load().retire(nil)
}

// change is a prepared set of certificates.
type change struct {
	keeper *Keeper
	next   *blockSet
}

// Commit implements config.Change: handshakes that begin from now on see the new
// certificates.
func (c *change) Commit() {
	before := c.keeper.current.Swap(c.next)
	c.keeper.prepared.Store(nil)
	for name, g := range c.next.generations {
		old := before.all()[name]
		if old == nil || old.client != g.client {
			g.warn(c.keeper.env.Log, c.keeper.env.Clock.Now())
		}
		g.serve(old)
	}
	if cache := c.next.cache; cache != nil && (before == nil || before.cache != cache) {
		cache.start()
	}
	before.retire(c.next)
}

// Abort implements config.Change.
func (c *change) Abort() { c.keeper.prepared.Store(nil) }
