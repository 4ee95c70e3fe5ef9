package host

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/plugins/host/pluginsettings"
	"github.com/trellismq/trellis/sdk/auth"
)

// ErrNotServing is returned for an attempt before the first configuration is
// committed and after Close.
var ErrNotServing = errors.New("authentication is not running")

// Authentication authenticates connection attempts with the authenticator chain of the latest committed configuration.
// It is safe for concurrent use, but calls to Prepare and to the Change that it returns must not overlap.
type Authentication struct {
	drivers     *Plugins
	environment Environment
	stats       statsTable
	current     atomic.Pointer[chain]
	opened      uint64 // number of generations opened; used only by Prepare
	// documents is a semaphore for changing stored documents. A reload has it from Prepare to Commit or Abort, since
	// the next chain has read the documents by then, and would miss a change that the current one makes.
	documents chan struct{}
}

// NewAuthentication returns an Authentication that rejects all attempts until a configuration is committed.
func NewAuthentication(drivers *Plugins, e Environment) *Authentication {
	e.setDefaults()
	a := &Authentication{drivers: drivers, environment: e, documents: make(chan struct{}, 1)}
	a.environment.services = hostservice.NewLoginManager(e.Broker, e.Now, NewLog(e.Log), a.keysChanged)
	return a
}

// Required reports whether clients must present credentials.
func (a *Authentication) Required() bool {
	c := a.current.Load()
	return c == nil || len(c.links) > 0
}

// NeedsNonce reports whether connections must be sent a nonce to sign.
func (a *Authentication) NeedsNonce() bool {
	c := a.current.Load()
	return c != nil && c.nonce
}

// Authenticate calls the authenticators of the chain in order. If it returns an error, a driver has failed and the
// verdict is Reject. Only a re-check may be accepted beside an outage, to apply the expiry that its issuer has set.
func (a *Authentication) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	c := a.hold()
	if c == nil {
		return auth.Verdict{Outcome: auth.Reject}, ErrNotServing
	}
	defer c.release()
	return a.authenticateTracked(ctx, c, attempt)
}

// hold returns the current chain, or nil. The caller must release it.
func (a *Authentication) hold() *chain {
	for {
		c := a.current.Load()
		if c == nil || c.hold() {
			return c
		}
	}
}

// Prepare implements config.Owner. It opens the authenticators that the current chain lacks, while that chain keeps
// serving. It returns a nil Change if no verdict can have changed. On an error nothing changes; the error is an
// *option.InvalidError for an invalid configuration, or else the error from opening a driver.
func (a *Authentication) Prepare(ctx context.Context, _, new *config.Options) (config.Change, error) {
	plan, err := a.drivers.Plan(new)
	if err != nil {
		return nil, err
	}
	resume, err := a.pauseDocuments(ctx)
	if err != nil {
		return nil, err
	}
	next, err := a.openChain(ctx, plan, new)
	if next == nil {
		resume()
		return nil, err
	}
	return &change{owner: a, next: next, resumeDocuments: resume}, nil
}

// openChain returns the chain of a plan, or nil if the current chain can stay.
func (a *Authentication) openChain(ctx context.Context, plan *Plan, new *config.Options) (*chain, error) {
	current := a.current.Load()
	var links []*generation
	for _, p := range plan.links {
		g, err := a.generationFor(ctx, current, p)
		if err != nil {
			newChain(links).release()
			return nil, err
		}
		links = append(links, g)
	}
	next := newChain(links)
	// The drivers of an explicit chain may read more than their settings, such as a file.
	mayBeStale := len(new.Auth) > 0 && slices.ContainsFunc(links, (*generation).followsReloads)
	if current != nil && slices.Equal(current.links, links) && !mayBeStale {
		next.release()
		return nil, nil
	}
	return next, nil
}

// generationFor returns a reference to the generation of the current chain that p can keep, or else to a new one.
func (a *Authentication) generationFor(ctx context.Context, current *chain, p planned) (*generation, error) {
	unchanged := current.unchanged(&p)
	rereads := p.description.Capabilities&auth.Rereads != 0 && pluginsettings.AreReread(ctx)
	if unchanged != nil && !rereads {
		unchanged.Hold()
		return unchanged, nil
	}
	if unchanged == nil {
		ctx = current.allowLateOpen(ctx, &p)
	}
	a.opened++
	g, err := openGeneration(current.inheritNotes(ctx, &p), p, &a.environment, a.opened, a.stats.of(p.name))
	if unchanged != nil && outage.Is(err) {
		unchanged.host.log.Warn("The authenticator is kept, and will read its files when it can", "error", err)
		unchanged.Hold()
		return unchanged, nil
	}
	if err != nil {
		return nil, err
	}
	if unchanged != nil {
		g.inheritOutages(unchanged)
	}
	g.slots = current.callSlots(&p)
	g.formerNames = current.formerNames(&p)
	g.editedUsers = current.editedUsers(&p, g.number)
	return g, nil
}

// Close stops serving and waits until every driver is closed, or ctx ends.
func (a *Authentication) Close(ctx context.Context) error {
	defer a.environment.requester.Close()
	c := a.current.Swap(nil)
	if c == nil {
		return nil
	}
	close(c.replaced)
	c.release()
	for _, g := range c.links {
		select {
		case <-g.Closed():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// change is a prepared chain.
type change struct {
	owner           *Authentication
	next            *chain
	resumeDocuments func()
}

// Commit installs the prepared chain, drops its cached results, and has existing connections re-authenticated by it.
func (c *change) Commit() {
	old := c.owner.current.Swap(c.next)
	c.resumeDocuments()
	if old == nil {
		return
	}
	close(old.replaced)
	c.owner.stats.retain(c.next)
	for _, g := range c.next.links {
		g.host.cache.invalidate(func(*auth.Identity) bool { return true })
	}
	c.owner.environment.Recheck(c.next.needsRecheck)
	old.release()
}

// Abort closes what was opened for the prepared chain.
func (c *change) Abort() {
	c.next.release()
	c.resumeDocuments()
}
