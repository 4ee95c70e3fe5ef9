//go:build simulation

package simulation

import (
	"slices"
)

// feature is a part of the product that some seeds use, with its clients and its checks.
type feature struct {
	name   string
	share  float64             // of the seeds
	config func(*world) string // optional: lines for every server's configuration
	start  func(*world, dice)  // optional: runs before the first fault
}

// action is an operation or a fault. Operations run one after another, and faults overlap them and each other.
type action struct {
	name    string
	share   float64           // of the seeds
	applies func(*world) bool // optional
	// run may do nothing. Otherwise it calls world.operation or world.fault, and returns when that has ended.
	run func(*world, dice)
}

// Each file adds its own with register.
var (
	features   []feature
	operations []action
	faults     []action
	finales    []action // faults that end the workload
)

func register[T any](list *[]T, items ...T) bool {
	*list = append(*list, items...)
	return true
}

// uses reports whether the seed has a feature.
func (w *world) uses(name string) bool {
	if w.limits != nil || w.site != nil && !slices.Contains(w.site.features, name) {
		return false
	}
	i := slices.IndexFunc(features, func(f feature) bool { return f.name == name })
	return w.dice("uses " + name).chance(features[i].share)
}

// choose returns the actions of the seed. With few kinds in a run, each occurs often enough to meet the others.
func (w *world) choose(all []action) (chosen []action) {
	for _, a := range all {
		if w.dice("uses "+a.name).chance(a.share) && (a.applies == nil || a.applies(w)) {
			chosen = append(chosen, a)
		}
	}
	return chosen
}
