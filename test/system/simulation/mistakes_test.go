//go:build simulation

package simulation

import (
	"regexp"
	"slices"
	"testing"

	"github.com/trellismq/trellis/internal/base/mistake"
)

// maxSeeds is how many runs may be needed to find a mistake.
const maxSeeds = 300

// plantedMistakes lists each mistake with a pattern for the failure that it must cause. The search begins with the
// seeds that have found it before, which only saves time.
var plantedMistakes = []struct {
	mistake mistake.Mistake
	finding string
	first   []uint64
}{
	{mistake.MissingIsLost, "^lost|^misdelivered", nil},
	{mistake.SilenceIsDamage, "^lost|^misdelivered", nil},
	{mistake.ShrinksUnverified, "^lost", nil},
	{mistake.ForgetsSetAside, "^lost|^sequence reused", nil},
	{mistake.IgnoresPartialCopy, "^lost", nil},
	{mistake.TrustsUpload, "^lost|^stuck|^exited.*owner object", nil},
	{mistake.RaftLogIsForeign, "^exited.*lacks . of the logs", nil},
}

func TestFindsPlantedMistakes(t *testing.T) {
	for _, test := range plantedMistakes {
		t.Run(string(test.mistake), func(t *testing.T) {
			t.Parallel()
			seeds, finding := slices.Clone(test.first), regexp.MustCompile(test.finding)
			for seed := range uint64(maxSeeds) {
				seeds = append(seeds, seed)
			}
			for _, seed := range seeds {
				failure := runSeed(t, seed, test.mistake).failure
				if finding.MatchString(failure) && runSeed(t, seed).failure == "" {
					t.Logf("found with seed %d: %.200s", seed, failure)
					return
				}
			}
			t.Errorf("not found with %d seeds", maxSeeds)
		})
	}
}
