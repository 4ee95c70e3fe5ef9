//go:build simulation

package simulation

import (
	"cmp"
	"regexp"
	"slices"
	"testing"

	"github.com/trellismq/trellis/internal/base/mistake"
)

// maxSeeds is how many runs may be needed to find a mistake.
const maxSeeds = 300

// plantedMistakes lists each mistake with a pattern for the failure that it must cause. To save time, the search
// skips the seeds that lack an operation or fault without which the mistake has no effect.
var plantedMistakes = []struct {
	mistake mistake.Mistake
	finding string
	needs   []string
}{
	{mistake.MissingIsLost, "^lost|^misdelivered", []string{"objects absent"}},
	{mistake.RefusesUnconfirmed, "^false refusal", []string{"pause"}},
	{mistake.SilenceIsDamage, "^lost|^misdelivered", []string{"flipped bit"}},
	{mistake.ShrinksUnverified, "^lost", []string{"flipped bit", "scale"}},
	{mistake.ForgetsSetAside, "^lost|^sequence reused", []string{"damaged store"}},
	{mistake.IgnoresPartialCopy, "^lost", []string{"lost majority", "scale"}},
	{mistake.TrustsUpload, "^lost|^stuck|^exited.*owner object", []string{"uploads dropped"}},
	{mistake.RaftLogIsForeign, "^exited.*lacks data of this server|^stuck.*store that is missing", []string{"kill", "scale"}},
}

func TestFindsPlantedMistakes(t *testing.T) {
	for _, test := range plantedMistakes {
		t.Run(string(test.mistake), func(t *testing.T) {
			t.Parallel()
			underFaults.search(t, test.mistake, test.finding, test.needs)
		})
	}
}

func TestPlannedChangesFindALossInALeaderQueue(t *testing.T) {
	underPlannedChanges.search(t, mistake.QueueLosesMessage, "^lost", nil)
}

// search looks for a seed that fails with the mistake, and passes without it.
func (s scenario) search(t *testing.T, planted mistake.Mistake, pattern string, needs []string) {
	finding := regexp.MustCompile(pattern)
	for seed := range uint64(maxSeeds) {
		if !newWorld(seed).has(needs) {
			continue
		}
		failure := s.runSeed(t, seed, planted).failure
		if finding.MatchString(failure) && s.runSeed(t, seed).failure == "" {
			t.Logf("found with seed %d: %.200s", seed, failure)
			return
		}
		t.Logf("seed %d: %.200s", seed, cmp.Or(failure, "passed"))
	}
	t.Errorf("not found with %d seeds", maxSeeds)
}

// has reports whether the seed has all of some operations and faults.
func (w *world) has(names []string) bool {
	isOther := func(a action) bool { return !slices.Contains(names, a.name) }
	chosen := slices.Concat(w.choose(operations), w.chooseFaults(faults), w.chooseFaults(finales))
	return len(slices.DeleteFunc(chosen, isOther)) == len(names)
}
