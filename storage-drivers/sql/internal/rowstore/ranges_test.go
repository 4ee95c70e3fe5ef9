package rowstore

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestRangesSurviveEncodingAndMatchASet(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		const most = 60
		var list ranges
		var set [most + 2]bool
		for range rapid.IntRange(0, 4).Draw(t, "unions") {
			var other []storage.Range
			for range rapid.IntRange(0, 5).Draw(t, "ranges") {
				first := rapid.Uint64Range(1, most).Draw(t, "first")
				r := storage.Range{First: first, Last: min(first+rapid.Uint64Range(0, 6).Draw(t, "length"), most)}
				for other = append(other, r); r.First <= r.Last; r.First++ {
					set[r.First] = true
				}
			}
			list = list.union(other)
		}
		for seq := uint64(1); seq <= most; seq++ {
			above, below := seq, seq
			for set[above] {
				above++
			}
			for set[below] {
				below--
			}
			if list.contains(seq) != set[seq] || list.above(seq) != above || list.below(seq) != below {
				t.Fatalf("%v at %d: %v, %d, %d", list, seq, list.contains(seq), list.above(seq), list.below(seq))
			}
		}
		if decoded, err := decodeRanges(list.encode()); err != nil || !slices.Equal(decoded, list) {
			t.Fatalf("%v has become %v, %v", list, decoded, err)
		}
	})
}

func FuzzDecodeRanges(f *testing.F) {
	f.Add(ranges{everything}.encode())
	f.Add(ranges{{First: 3, Last: 3}, {First: 200, Last: 70_000}}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		list, _ := decodeRanges(b)
		end := uint64(0)
		for _, r := range list {
			if r.First <= end || r.Last < r.First || r.Last > storage.MaxSequence {
				t.Fatalf("%v after %d", r, end)
			}
			end = r.Last
		}
	})
}
