package image

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

// A sorted list must hold what a map would, in order, also when its chunks split and go.
func TestSorted(t *testing.T) {
	type value struct{ key, version int }
	proptest.Check(t, func(t *rapid.T) {
		list := sorted[int, value]{key: func(v value) int { return v.key }, compare: cmp.Compare[int]}
		model := make(map[int]value)
		insert := func(v value) {
			list.insert(v)
			model[v.key] = v
		}
		for i := range rapid.IntRange(0, 3*chunkSize).Draw(t, "size") {
			insert(value{key: i * 7919 % 10_007})
		}
		for i := range rapid.IntRange(0, 30).Draw(t, "steps") {
			first := rapid.IntRange(0, 10_007).Draw(t, "first")
			if rapid.Bool().Draw(t, "insert") {
				insert(value{key: first, version: i})
				continue
			}
			for key := first; key < first+rapid.IntRange(1, 3000).Draw(t, "n"); key++ {
				list.remove(key)
				delete(model, key)
			}
		}
		from := rapid.IntRange(-1, 10_008).Draw(t, "from")
		var got []value
		list.from(from, func(v value) bool {
			got = append(got, v)
			return true
		})
		want := slices.SortedFunc(maps.Values(model), func(a, b value) int { return a.key - b.key })
		want = slices.DeleteFunc(want, func(v value) bool { return v.key < from })
		if !slices.Equal(got, want) {
			t.Fatalf("from %d: %d values, want %d", from, len(got), len(want))
		}
	})
}
