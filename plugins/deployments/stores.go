package deployments

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
)

// checkHomeStays refuses a reload that removes the store with the deployments.
func (d *deployments) checkHomeStays(next *config.Options) error {
	m := d.manager.Load()
	if m == nil {
		return nil
	}
	home := m.Home()
	if !definesStore(d.Options(), home) || definesStore(next, home) {
		return nil
	}
	return fmt.Errorf("store %q holds the deployed transforms: first reload with another persistent store as the "+
		"default, which moves them, and then remove it", home)
}

func definesStore(o *config.Options, name string) bool {
	return o.Storage != nil && slices.ContainsFunc(o.Storage.Fields, func(f option.Field) bool {
		return f.Key == name && f.Value.Kind == option.Map
	})
}

// relocateTimeout bounds how long a reload waits for the deployments to move.
const relocateTimeout = 2 * time.Minute

// followDefaultStore moves the deployments if a reload has changed the default store.
func (d *deployments) followDefaultStore() {
	m, stores := d.manager.Load(), d.DeploymentStores()
	if m == nil || len(stores) == 0 || m.Home() == "" || m.Home() == stores[0].Name() {
		return
	}
	ctx, cancel := context.WithTimeout(d.Context, relocateTimeout)
	defer cancel()
	m.Relocate(ctx)
}
