//go:build simulation

package simulation

import (
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
)

// maxSeeds is how many runs may be needed to find a mistake.
const maxSeeds = 1000

func TestSimulationFindsPlantedMistakes(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name     string
		mistakes invariant.Mistakes
		episode  episode
		findings []string // one of them must be found
	}{
		{
			"a restored server founds a second group",
			invariant.Plant(controller.FoundsAgain, consensus.FounderSkipsProbation),
			(*simulation).restore, []string{"was given twice", "differ"},
		},
		{
			"a restored server votes as a founder",
			invariant.Plant(controller.FoundsWithoutData, consensus.FounderSkipsProbation, consensus.IgnoresWitnesses),
			(*simulation).restoreBesideAStaleServer, []string{"was given twice", "is lost"},
		},
		{
			"a deleted stream is adopted", invariant.Plant(controller.AdoptsDeleted),
			(*simulation).restore, []string{"is back"},
		},
		{
			"a learner is healthy", invariant.Plant(controller.HealthyAsLearner),
			(*simulation).replaceServers, []string{"after the second server has stopped"},
		},
		{
			"a copy is deleted early", invariant.Plant(controller.DeletesLeaving),
			(*simulation).outages, []string{"without an order"},
		},
		{
			"replicas move to another store together", invariant.Plant(controller.MovesOutOfTurn),
			(*simulation).moveInOrder, []string{"at the same time"},
		},
		{
			"a moved replica leaves its old copy", invariant.Plant(controller.KeepsOldCopy),
			(*simulation).moveInOrder, []string{"has a stale copy"},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(maxSeeds) {
				found := strings.Join(simulate(t, seed, []episode{test.episode}, test.mistakes).Violations(), "\n")
				if slices.ContainsFunc(test.findings, func(text string) bool { return strings.Contains(found, text) }) {
					t.Logf("found with seed %d", seed)
					return
				}
			}
			t.Errorf("not found with %d seeds", maxSeeds)
		})
	}
}
