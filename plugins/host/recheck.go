package host

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// RunRechecks serves the option recheck until ctx ends or a is closed. For each link of the current chain that has the
// option, it calls every, which must re-authenticate the selected connections once per interval until its context ends.
func (a *Authentication) RunRechecks(
	ctx context.Context, every func(ctx context.Context, interval time.Duration, selects func(*auth.Identity) bool),
) {
	var running sync.WaitGroup
	defer running.Wait()
	for c := a.current.Load(); c != nil && ctx.Err() == nil; c = a.current.Load() {
		current, cancel := context.WithCancel(ctx)
		for _, g := range c.links {
			if g.recheck > 0 {
				selects := func(id *auth.Identity) bool { return id.Driver == g.name }
				running.Go(func() { every(current, g.recheck, selects) })
			}
		}
		select {
		case <-c.replaced:
		case <-ctx.Done():
		}
		cancel()
	}
}

// rechecksAtReload reports whether a reload re-authenticates the link's connections.
func (g *generation) rechecksAtReload() bool {
	return g.description.Capabilities&auth.Reevaluates != 0 || g.recheck > 0
}

// NotRechecked selects the identities that an earlier generation of a plugin has accepted, and that a reload does not
// check again. It returns nil if there can be none. Internal use: only the server needs it.
func (a *Authentication) NotRechecked(plugin string) func(*auth.Identity) bool {
	c := a.current.Load()
	if c == nil {
		return nil
	}
	for _, g := range c.links {
		isNamed := g.origin != "" && (plugin == g.name || plugin == authContract+"/"+g.name)
		if isNamed && !g.rechecksAtReload() {
			return func(id *auth.Identity) bool { return id.Driver == g.name && id.Generation != g.number }
		}
	}
	return nil
}
