package epochs

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// history has the writer of each sequence beside the list.
type history struct {
	list    List
	writers []uint32
}

// grow returns the states through which a history passes under new writers.
func (h history) grow(random *rand.Rand, writers int) []history {
	states := []history{h}
	for range writers {
		id := random.Uint32()
		h.list = h.list.Begin(Epoch{id, uint64(len(h.writers) + 1)})
		for range 1 + random.IntN(4) {
			h.writers = append(slices.Clip(h.writers), id)
			states = append(states, h)
		}
	}
	return states
}

func TestCommonIsWhereHistoriesFork(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		trunk := history{}.grow(random, 5)
		branch := func() history {
			h := trunk[random.IntN(len(trunk))]
			h.writers = h.writers[:max(len(h.writers)-random.IntN(3), 0)] // lost in a crash
			states := h.grow(random, random.IntN(3))
			return states[len(states)-1]
		}
		a, b := branch(), branch()
		last, want := min(len(a.writers), len(b.writers)), 0
		for want < last && a.writers[want] == b.writers[want] {
			want++
		}
		if got := Common(a.list, b.list, uint64(last)); got != uint64(want) {
			t.Fatalf("seed %d: %v and %v have %d in common, want %d", seed, a, b, got, want)
		}
	}
}

func TestForgottenEpochProvesNothing(t *testing.T) {
	t.Parallel()
	states := history{}.grow(rand.New(rand.NewPCG(1, 0)), 2*maxLength)
	old, latest := states[1].list, states[len(states)-1].list
	if len(latest) != maxLength || Common(old, latest, 1) != 0 || latest.NeverHad(1) {
		t.Errorf("the first message is still accounted for in %v", latest)
	}
}
