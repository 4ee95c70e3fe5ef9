package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"sync/atomic"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
)

// Logger takes what is to be said about certificates. Implementations are safe
// for concurrent use.
type Logger interface {
	Noticef(format string, args ...any)
	Warnf(format string, args ...any)
	Errorf(format string, args ...any)
}

// Environment is what a Keeper gets from the program around it.
type Environment struct {
	// Log must be given.
	Log Logger
	// Clock says when staples are to be renewed; default: the machine's.
	Clock clock.Clock
	// Report is told what the check of peers for revocation finds against them. It must
	// not wait. Default: nobody is told.
	Report func(Finding)
	// Revoked is told that a certificate of ours was revoked and that the
	// configuration wants the server to end because of it. It must not wait for
	// that end. Must be given.
	Revoked func(error)
}

// Keeper keeps the certificates of a server: those in use, and during a reload
// those that are to replace them. It is a config.Owner; Prepare and what comes of
// it must be called by one goroutine at a time, everything else by any.
type Keeper struct {
	env      Environment
	asker    *asker
	current  atomic.Pointer[blockSet]
	prepared atomic.Pointer[blockSet]
}

var _ config.Owner = (*Keeper)(nil)

// NewKeeper makes a Keeper without certificates; Prepare brings them.
func NewKeeper(env Environment) *Keeper {
	if env.Clock == nil {
		env.Clock = clock.System()
	}
	if env.Report == nil {
		env.Report = func(Finding) {}
	}
	return &Keeper{env: env, asker: newAsker(env.Clock)}
}

// Prepare gets ready to serve with the certificates of next, which were loaded
// with the options. Where proofs are to be stapled, responders are asked: a
// certificate without one is an error, and so is a revoked one when the server is
// not to run with it. Nothing is served anew before Commit.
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

// Monitoring returns the configuration of the HTTPS monitoring listener. It has
// the certificates of the client listener that are in force at the moment of each
// handshake, and asks for a certificate only where those are checked for
// revocation.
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

// PeerCache returns the figures of the cache of answers about peers, and false
// when nothing is cached.
func (k *Keeper) PeerCache() (CacheStatistics, bool) {
	g := k.current.Load()
	if g == nil || g.cache == nil || !g.cache.local() {
		return CacheStatistics{}, false
	}
	return g.cache.statistics(), true
}

// Close ends the watch over staples and saves the cache. Handshakes go on working,
// with the proofs they have.
func (k *Keeper) Close() {
	k.current.Load().retire(nil)
}

// change is certificates made ready to be served.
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
