//go:build simulation

package simulation

import (
	"fmt"
	"sync"
	"testing"

	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// usualSeeds is the number of runs with faults at the default size.
const usualSeeds = 20

func TestSimulation(t *testing.T) {
	underFaults.runIfChild(t)
	var mu sync.Mutex
	counts := make(map[meeting]int)
	t.Cleanup(func() { fmt.Printf("Seeds in which an operation has met a fault:\n%s", meetingTable(counts)) })
	for _, seed := range simkit.Seeds(testsize.Pick(usualSeeds, 2000)) {
		t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) {
			t.Parallel()
			r := underFaults.runSeed(t, seed)
			if r.failure != "" {
				r.report(t, seed)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, m := range r.meetings {
				counts[m]++
			}
		})
	}
}

func TestPlannedChanges(t *testing.T) { underPlannedChanges.runSeeds(t, testsize.Pick(5, 500)) }

func TestNearLimits(t *testing.T) { nearLimits.runSeeds(t, testsize.Pick(5, 500)) }

// In this seed, a follower that returns fills its server with messages that no checkpoint covers yet.
func TestTieredFollowerAtItsLimitGoesOnUploading(t *testing.T) {
	const seed = 49971
	if r := nearLimits.runSeed(t, seed); r.failure != "" {
		r.report(t, seed)
	}
}

func (s scenario) runSeeds(t *testing.T, count int) {
	s.runIfChild(t)
	for _, seed := range simkit.Seeds(count) {
		t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) {
			t.Parallel()
			r := s.runSeed(t, seed)
			if r.failure != "" {
				r.report(t, seed)
				return
			}
			t.Log(r.events[len(r.events)-1])
		})
	}
}
