package rowstore

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestRangesSurviveEncoding(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var list ranges
		for range rapid.IntRange(0, 10).Draw(t, "ranges") {
			first := rapid.Uint64Range(1, storage.MaxSequence).Draw(t, "first")
			list.Add(storage.Range{First: first, Last: first + rapid.Uint64Range(0, 1<<20).Draw(t, "length")})
		}
		if decoded, err := decodeRanges(encodeRanges(list)); err != nil || !slices.Equal(decoded, list) {
			t.Fatalf("%v has become %v, %v", list, decoded, err)
		}
	})
}

func FuzzDecodeRanges(f *testing.F) {
	f.Add(encodeRanges(ranges{everything}))
	f.Add(encodeRanges(ranges{{First: 3, Last: 3}, {First: 200, Last: 70_000}}))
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
