package transforms

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/tenure"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/sdk/transform"
)

// generation is one driver opened with one set of settings. It is immutable. Pipelines and calls in progress hold
// references to it, and it is closed when the last one is released.
type generation struct {
	planned
	*tenure.Tenure
	host        *driverHost
	transformer transform.Transformer
	verdicts    verdictCounters
	recent      recentRefusals
	timing      timing
	history     history
	pace        pace
	portion     portionLimit
	// renamedUnexpectedly is set once the driver has changed a subject that it was taken to keep.
	renamedUnexpectedly atomic.Bool
	warnOfChain         sync.Once // see couldLoop
}

// open opens a driver. The caller owns one reference to the result.
func (t *Transforms) open(ctx context.Context, p planned) (*generation, error) {
	return t.openGeneration(ctx, p, false)
}

// openGeneration opens a driver for real messages, or for a shadow run.
func (t *Transforms) openGeneration(ctx context.Context, p planned, shadow bool) (g *generation, err error) {
	g = &generation{planned: p, host: &driverHost{owner: t, log: t.log.With("transform", p.Name), shadow: shadow}}
	g.host.tenant = p.tenant()
	if p.tenant() != "" && budget.From[budget.Payer](ctx).Account == nil {
		ctx = budget.With(ctx, budget.Payer{Account: t.budgetOf(p.tenant())})
	}
	g.host.Services = t.services.Open(p.Name, p.Grants, shadow, budget.From[budget.Payer](ctx).Account)
	g.host.Services.Tenant = p.tenant()
	if shadow {
		g.host.log = g.host.log.With("shadow", true)
	}
	defer func() {
		if r := recover(); r != nil {
			panics.Count()
			err = tenure.Caught(r)
		}
		if err != nil {
			g.host.Close()
			err = fmt.Errorf("%s: transform %s: %w", p.Pos, p.Name, err)
		}
	}()
	g.transformer, err = p.driver.Open(ctx, p.settings, g.host)
	if err == nil && g.transformer == nil {
		err = errors.New("the driver's Open returned nil")
	}
	if err == nil {
		g.Tenure = tenure.Begin(g.host.log, g.close)
		t.opened.add(g)
	}
	if _, keepsData := g.transformer.(accountEraser); keepsData && err == nil {
		t.watchPurges()
	}
	return g, err
}

func (g *generation) close(ctx context.Context) error {
	g.host.owner.opened.remove(g)
	defer g.host.owner.forgetUnusedBudget(g.tenant())
	defer g.host.Close()
	g.history.release()
	return g.transformer.Close(ctx)
}
