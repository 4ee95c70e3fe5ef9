package main

import (
	"cmp"
	"fmt"
	"slices"
)

func filter(units []unit, keep func(unit) bool) []unit {
	return slices.DeleteFunc(slices.Clone(units), func(u unit) bool { return !keep(u) })
}

func inTier(units []unit, t tier) []unit {
	return filter(units, func(u unit) bool { return u.tier == t })
}

// named returns the units with some names, in the order of the names.
func named(units []unit, names []string) ([]unit, error) {
	var chosen []unit
	for _, name := range names {
		found := filter(units, func(u unit) bool { return u.isNamed(name) })
		if len(found) == 0 {
			return nil, fmt.Errorf(`there is no unit %q; "bash .ci/run list" prints them`, name)
		}
		chosen = append(chosen, found...)
	}
	return chosen, nil
}

// remaining returns the units that a release of some files still needs. Those that read results remain as long as
// another one does.
func (r record) remaining(units []unit, tree string) []unit {
	isDue := func(u unit) bool { return u.tier != search && !r[u.name()].hasPassed(tree) }
	resultsWillChange := slices.ContainsFunc(units, func(u unit) bool { return isDue(u) && u.mode != resultsMode })
	return filter(units, func(u unit) bool { return isDue(u) || u.mode == resultsMode && resultsWillChange })
}

// byUrgency puts failed units first, and then those that have waited longest. Each mode compiles the server again, so
// its units follow its most urgent one. The units that read results come last.
func (r record) byUrgency(units []unit) []unit {
	stage := func(u unit) int {
		switch {
		case u.mode == resultsMode:
			return 2
		case r[u.name()].Outcome == failed:
			return 0
		}
		return 1
	}
	byAge := slices.SortedStableFunc(slices.Values(units), func(a, b unit) int {
		return r[a.name()].Ended.Compare(r[b.name()].Ended)
	})
	oldestOfMode := func(u unit) int {
		return slices.IndexFunc(byAge, func(v unit) bool { return v.mode == u.mode && stage(v) == stage(u) })
	}
	return slices.SortedStableFunc(slices.Values(byAge), func(a, b unit) int {
		return cmp.Or(cmp.Compare(stage(a), stage(b)), cmp.Compare(oldestOfMode(a), oldestOfMode(b)))
	})
}
