//go:build simulation

package simulation

import (
	"slices"
)

// feature is a part of the product that some seeds use, with its clients and its checks.
type feature struct {
	name  string
	share float64  // of the seeds that have what it needs
	needs []string // other features
	// covers names the parts of the product that its checks judge. A test in test/repo/architecture reads the names
	// from the source, so they must be literals.
	covers []string
	config func(*world, *configuration) // optional: adds to every server's configuration
	start  func(*world, dice)           // optional: runs before the first fault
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
	if !slices.Contains(w.offered, name) {
		return false
	}
	f := features[slices.IndexFunc(features, func(f feature) bool { return f.name == name })]
	for _, needed := range f.needs {
		if !w.uses(needed) {
			return false
		}
	}
	return w.dice("uses " + name).chance(f.share)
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

// chooseFaults is choose for faults and finales.
func (w *world) chooseFaults(all []action) []action {
	chosen := w.choose(all)
	if w.uses("only outages") {
		return slices.DeleteFunc(chosen, func(a action) bool { return a.name != storeOutage })
	}
	return chosen
}
