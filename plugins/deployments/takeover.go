package deployments

import (
	"context"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/module"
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

// unloadedFindings reports the deployed transforms that do not run, such as one whose module was lost with its disk.
func (d *deployments) unloadedFindings(context.Context) (found []module.Finding) {
	m := d.manager.Load()
	if m == nil {
		return nil
	}
	reasons := m.Unloaded()
	for _, key := range slices.Sorted(maps.Keys(reasons)) {
		found = append(found, module.Finding{
			Name: key, Summary: "cannot be loaded, so its messages fail: " + reasons[key].Error(),
			Advice: "Deploy the transform again, or remove it.",
		})
	}
	return found
}
