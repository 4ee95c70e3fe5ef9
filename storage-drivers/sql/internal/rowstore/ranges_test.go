package rowstore

import (
	"encoding/binary"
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

func TestMalformedRangesAreRefused(t *testing.T) {
	t.Parallel()
	const most = storage.MaxSequence
	varints := func(numbers ...uint64) (b []byte) {
		for _, n := range numbers {
			b = binary.AppendUvarint(b, n)
		}
		return b
	}
	for name, test := range map[string]struct {
		encoded []byte
		valid   bool
	}{
		"the highest sequence":       {varints(1, 0, most-1, 0), true},
		"up to the highest sequence": {varints(2, most-2), true},
		"begins too high":            {varints(1, 0, most, 0), false},
		"ends too high":              {varints(2, most-1), false},
		"sequence 0":                 {varints(0, 1), false},
		"overlap":                    {varints(1, 1, 0, 1), false},
		"no length":                  {varints(1), false},
		"cut off":                    {[]byte{0x80}, false},
		"overflow":                   {slices.Repeat([]byte{0xff}, 11), false},
	} {
		if list, err := decodeRanges(test.encoded); (err == nil) != test.valid {
			t.Errorf("%s: %v, %v", name, list, err)
		}
	}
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
