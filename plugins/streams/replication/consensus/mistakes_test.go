//go:build simulation

package consensus

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
)

func plant(mistake invariant.Mistake) func(*testCluster) {
	return func(c *testCluster) { c.mistakes = invariant.Plant(mistake) }
}

// Each mistake is exposed by the fault that is named with it. Nearly every run finds it; the limit is generous.
func TestSimulationFindsPlantedMistakes(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		plant       func(*testCluster)
		fault, want string
	}{
		"follower answers before its sync":    {plant(AnswerBeforeSync), "slow disk loses power", "committed"},
		"commit index is not capped":          {plant(UncappedCommit), "slow disk loses power", "committed"},
		"leader acknowledges before its sync": {plant(AcknowledgeBeforeSync), "slow disk loses power", "committed"},
		"epoch and number are not checked": {
			func(c *testCluster) {
				c.mistakes = invariant.Plant(NoEpochCheck)
				c.dropProposal = func() bool { return c.chance.IntN(20) == 0 }
			}, "new instance", "does not follow"},
		"leader confirms itself": {plant(ConfirmWithoutMajority), "leader deposed unawares", "stale read"},
		"lease does not end":     {plant(EndlessLease), "leader deposed unawares", "stale read"},
		"vote during a lease": {
			func(c *testCluster) {
				c.mistakes = invariant.Plant(VoteDuringLease)
				c.promiseTime = time.Second // the lease then covers the election and the reads after it
			}, "leader deposed unawares", "stale read"},
		"vote in two writes": {plant(SplitVote), "power loss in an election", "nobody asked"},
		"identity is used again": {
			func(c *testCluster) {
				c.reuseIdentity = true
				c.mistakes = invariant.Plant(FounderSkipsProbation)
			}, "wiped in a partition", "committed"},
		"restored founder votes at once": {plant(FounderSkipsProbation), "restored with a minority behind", "committed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range 40 {
				violations, _ := simulate(t, 2*seed, []string{test.fault}, test.plant)
				if len(violations) > 0 && strings.Contains(violations[0], test.want) {
					t.Logf("found in run %d: %s", seed+1, violations[0])
					return
				}
			}
			t.Error("not found in 40 runs")
		})
	}
}
