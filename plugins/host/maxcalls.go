package host

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/auth"
)

// callSlots returns the semaphore for the calls of p, or nil if it has no limit. It is that of the link that p
// replaces, so that the limit also holds across a reload.
func (c *chain) callSlots(p *planned) chan struct{} {
	if p.maxCalls == 0 {
		return nil
	}
	if c != nil {
		for _, g := range c.links {
			if g.name == p.name && g.maxCalls == p.maxCalls {
				return g.slots
			}
		}
	}
	return make(chan struct{}, p.maxCalls)
}

// callDriver calls the driver once the link's limit of concurrent calls allows it.
func (g *generation) callDriver(ctx context.Context, method driverCall) (auth.Verdict, error) {
	if g.slots != nil {
		if err := wait.Take(ctx, g.slots); err != nil {
			return auth.Verdict{}, fmt.Errorf("max_calls is %d: %w", g.maxCalls, err)
		}
		defer func() { <-g.slots }()
	}
	return method(ctx)
}
