package deployments

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/internal/streams/deploy/rollout"
)

// loadFrom implements streamhost.DeploymentLoader.
func (d *deployments) loadFrom(ctx context.Context, store string) error {
	m := d.manager.Load()
	switch {
	case m == nil:
		return nil
	case m.Cluster == nil:
		return m.Reread(ctx)
	case slices.Contains(d.Stores().Shared(), store):
		return m.AttachShared(ctx, rollout.Store{Store: d.Stores().Store(store)})
	}
	return nil
}

// updateDatabases gives a database that a reload has added its copy of the deployments.
func (d *deployments) updateDatabases() {
	if m := d.manager.Load(); m != nil {
		m.UpdateDatabases(d.Context)
	}
}
