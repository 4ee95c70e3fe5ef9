package deploy

import (
	"context"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/sdk/option"
)

// sizedDriver is a compiled-in driver whose memory depends on its settings.
type sizedDriver interface {
	// Reserve takes from lease what the driver needs once it has read and opened config. It stops before it uses more
	// than the lease gives. It may ignore mistakes in config, which reading reports.
	Reserve(ctx context.Context, config *option.Value, lease *budget.Lease) error
}

// reserve charges the tenant in ctx for a compiled-in driver. The caller releases the lease, which may be nil.
func (r *Runtime) reserve(ctx context.Context, c *rollout.Candidate, t *config.Transform) (*budget.Lease, error) {
	if c.Owner == "" || c.Version.Kind != api.Driver || t.Config == nil {
		return nil, nil
	}
	found, _ := r.Plugins.Transform(&t.Place, t.Name, new(option.Report))
	driver, isSized := found.(sizedDriver)
	if !isSized {
		return nil, nil
	}
	payer := budget.From[budget.Payer](ctx)
	lease := payer.NewLease()
	err := payer.Run(func() error { return driver.Reserve(ctx, t.Config, lease) })
	if err == nil || payer.Committed { // if that is invalid, opening fails
		return lease, nil
	}
	lease.Release()
	if budget.IsRefusal(err) {
		return nil, forbidden("%v", err)
	}
	return nil, invalid("%v", err)
}
