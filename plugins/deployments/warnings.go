package deployments

import (
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// failingVersions implements [wiring.DeploymentWarnings].
func (d *deployments) failingVersions() (all []wiring.PluginCondition) {
	m := d.manager.Load()
	if m == nil {
		return nil
	}
	reasons := m.Failing()
	for _, key := range slices.Sorted(maps.Keys(reasons)) {
		c := diagnosis.Warn("is failing, and is not rolled back: "+reasons[key],
			"Read the errors with `trellis plugin quarantine`. Then deploy a corrected version, or run "+
				"`trellis plugin rollback` if the previous one withholds enough.")
		all = append(all, wiring.PluginCondition{Name: "transform:" + key, Condition: c})
	}
	return all
}
