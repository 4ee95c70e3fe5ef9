package deployments

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
)

// changeWait bounds how long a reload waits for a deployment that is being applied.
const changeWait = 10 * time.Second

// reloadOutcome is what the latest reload has done to the deployed transforms.
type reloadOutcome struct{ notes, failures []string }

// sameBounds reports whether two configurations have the same max_limits and max_grants, which lower the defaults of
// deployed transforms. old may be nil.
func sameBounds(old, next *config.Options) bool {
	if old == nil {
		return false
	}
	none := new(config.Deployments)
	was, is := cmp.Or(old.Deployments, none), cmp.Or(next.Deployments, none)
	return option.Same(was.MaxLimits, is.MaxLimits) && option.Same(was.MaxGrants, is.MaxGrants)
}

// followBounds gives the deployed transforms the limits that a restart would give them.
func (d *deployments) followBounds(old, next *config.Options) (outcome reloadOutcome) {
	m := d.manager.Load()
	if m == nil || sameBounds(old, next) {
		return outcome
	}
	ctx, cancel := context.WithTimeout(d.Context, changeWait)
	defer cancel()
	results, err := m.FollowPolicy(ctx)
	if err != nil {
		outcome.notes = []string{"the deployed transforms get their new limits once the running deployment has ended"}
	}
	for _, key := range slices.Sorted(maps.Keys(results)) {
		if err := results[key]; err != nil {
			d.Logger.Errorf("Deployed transform %s under the new max_limits and max_grants: %v", key, err)
			outcome.failures = append(outcome.failures, fmt.Sprintf("deployed transform %s: %v", key, err))
		} else {
			outcome.notes = append(outcome.notes, fmt.Sprintf("deployed transform %s: runs with other limits", key))
		}
	}
	return outcome
}

// reloaded implements module.Component.Reloaded.
func (d *deployments) reloaded(context.Context) (notes, failures []string) {
	outcome := d.outcome.Load()
	return outcome.notes, outcome.failures
}
