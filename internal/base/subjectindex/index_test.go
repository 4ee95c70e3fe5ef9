package subjectindex

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/subject"
)

func TestRandomQueriesMatchAScanOfAllSubjects(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() string {
		tokens := make([]string, 1+random.IntN(4))
		for i := range tokens {
			tokens[i] = []string{"a", "b", "c", "*"}[random.IntN(4)]
		}
		if random.IntN(5) == 0 {
			tokens[len(tokens)-1] = ">"
		}
		return strings.Join(tokens, ".")
	}
	var index Index[int]
	subjects := make(map[int]string) // by owner
	for range 5000 {
		owner := random.IntN(40)
		if name, ok := subjects[owner]; ok {
			index.Remove(owner, name)
			delete(subjects, owner)
		} else {
			subjects[owner] = draw()
			index.Add(owner, subjects[owner])
		}
		query := draw()
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(subjects)), func(owner int) bool {
			return !subject.Intersects(subjects[owner], query)
		})
		if got := slices.Sorted(index.Overlapping(query)); !slices.Equal(got, want) {
			t.Fatalf("%q in %v: got %v, want %v", query, subjects, got, want)
		}
		for range index.Overlapping(query, ">") {
			break // the runtime panics if the iterator goes on
		}
	}
	for owner, name := range subjects {
		index.Remove(owner, name)
	}
	if len(index.root.children) > 0 {
		t.Errorf("an emptied index keeps %v", index.root.children)
	}
}
