package seqset

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestSetAgreesWithAMap(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var set Set
		model, seqs := make(map[uint64]bool), rapid.Uint64Range(1, 30)
		for range 20 {
			r := storage.Range{First: seqs.Draw(t, "first"), Last: seqs.Draw(t, "last")}
			add := rapid.Bool().Draw(t, "add")
			if add {
				set.Add(r)
			} else {
				set.Remove(r)
			}
			runs := 0
			for seq := uint64(1); seq <= 31; seq++ {
				if r.Contains(seq) {
					model[seq] = add
				}
				if model[seq] && !model[seq-1] {
					runs++
				}
				if set.Contains(seq) != model[seq] {
					t.Fatalf("%v is wrong about %d", set, seq)
				}
			}
			if len(set) != runs {
				t.Fatalf("%v should have %d ranges", set, runs)
			}
		}
	})
}
