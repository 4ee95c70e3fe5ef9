package rowstore

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// Ranges hold what a set of sequences would, as few and as wide as can be.
func TestRanges(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		var list ranges
		set := make(map[uint64]bool)
		t.Repeat(map[string]func(*rapid.T){
			"with": func(t *rapid.T) {
				seq := rapid.Uint64Range(1, 30).Draw(t, "seq")
				list, set[seq] = list.with(seq), true
			},
			"without": func(t *rapid.T) {
				first := rapid.Uint64Range(1, 30).Draw(t, "first")
				gone := storage.Range{First: first, Last: first + rapid.Uint64Range(0, 10).Draw(t, "more")}
				list = list.without(gone)
				for seq := range set {
					if gone.Contains(seq) {
						delete(set, seq)
					}
				}
			},
			"": func(t *rapid.T) {
				var want ranges
				for seq := uint64(1); seq <= 40; seq++ {
					switch n := len(want); {
					case !set[seq]:
					case n > 0 && want[n-1].Last == seq-1:
						want[n-1].Last = seq
					default:
						want = append(want, storage.Range{First: seq, Last: seq})
					}
				}
				if !slices.Equal(list, want) {
					t.Fatalf("%v, want %v", list, want)
				}
			},
		})
	})
}
