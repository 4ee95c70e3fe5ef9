package api

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/subject"
)

func randomSubjects(random *rand.Rand) (names []string) {
	for range 1 + random.IntN(4) {
		tokens := make([]string, 1+random.IntN(3))
		for i := range tokens {
			tokens[i] = []string{"a", "b", "c", "*"}[random.IntN(4)]
		}
		if random.IntN(6) == 0 {
			tokens[len(tokens)-1] = ">"
		}
		names = append(names, strings.Join(tokens, "."))
	}
	return names
}

// The checks use trees so that long lists of subjects are quick.
func TestOverlapChecksAgreeWithPairwiseComparison(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		names, others := randomSubjects(random), randomSubjects(random)
		first, subset, shared := -1, false, false
		var source StreamSource
		for i, a := range slices.Backward(names) {
			source.Transforms = append(source.Transforms, SubjectTransform{Source: a})
			for _, b := range names[i+1:] {
				if subject.Intersects(a, b) {
					first = i
				}
				subset = subset || subject.SubsetOf(a, b) || subject.SubsetOf(b, a)
			}
			shared = shared || slices.ContainsFunc(others, func(b string) bool { return subject.Intersects(a, b) })
		}
		if got := firstOverlapping(names); got != first {
			t.Fatalf("%q: the first overlap is at %d, want %d", names, got, first)
		}
		if got := source.overlap(subject.SubsetOf[string, string]); got != subset {
			t.Fatalf("%q: subset is %v", names, got)
		}
		one, other := ConsumerConfig{FilterSubjects: names}, ConsumerConfig{FilterSubjects: others}
		if got := one.competes(&other); got != shared {
			t.Fatalf("%q and %q: competes is %v", names, others, got)
		}
	}
}
