package image

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// A set of ranges must hold what a set of sequences would, in as few ranges as it takes.
func TestRanges(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		const most = 40
		var set ranges
		var model [most + 2]bool
		for range rapid.IntRange(1, 20).Draw(t, "steps") {
			first := rapid.Uint64Range(0, most).Draw(t, "first")
			r := storage.Range{First: first, Last: rapid.Uint64Range(first, most).Draw(t, "last")}
			add := rapid.Bool().Draw(t, "add")
			if add {
				set = set.add(r)
			} else {
				set = set.remove(r)
			}
			for seq := r.First; seq <= r.Last; seq++ {
				model[seq] = add
			}
			for seq := range uint64(most + 1) {
				if set.contains(seq) != model[seq] {
					t.Fatalf("%d: %v, want %v in %v", seq, set.contains(seq), model[seq], set)
				}
			}
			probe := storage.Range{First: first, Last: rapid.Uint64Range(first, most).Draw(t, "probe")}
			if want := slices.Contains(model[probe.First:probe.Last+1], true); set.touches(probe) != want {
				t.Fatalf("%v touches %v: %v, want %v", set, probe, !want, want)
			}
			for i := 1; i < len(set); i++ {
				if set[i].First <= set[i-1].Last+1 {
					t.Fatalf("%v overlaps or touches", set)
				}
			}
		}
	})
	if whole := (ranges{{First: 3, Last: 5}}).add(storage.Range{First: 4, Last: 1<<64 - 1}); !whole.contains(1<<64-1) || len(whole) != 1 {
		t.Errorf("up to the largest number: %v", whole)
	}
}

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
