package session

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestRegistryBehavesLikeAnOrderedMap(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var r registry
		model := make(map[uint64]*Conn)
		last := uint64(0)
		var late []uint64 // numbers that were given out, and whose clients have yet to enter
		enter := func(id uint64) {
			c := new(Conn)
			model[id] = c
			r.add(id, c)
		}
		t.Repeat(map[string]func(*rapid.T){
			"enter": func(*rapid.T) { last++; enter(last) },
			"delay": func(*rapid.T) { last++; late = append(late, last) },
			"arrive": func(t *rapid.T) {
				if len(late) == 0 {
					t.Skip("nobody is late")
				}
				at := rapid.IntRange(0, len(late)-1).Draw(t, "who")
				enter(late[at])
				late = slices.Delete(late, at, at+1)
			},
			"many come and go": func(t *rapid.T) {
				first := last + 1
				for range 3 * minCompaction {
					last++
					enter(last)
				}
				for id := first; id <= last-5; id++ {
					delete(model, id)
					r.remove(id)
				}
			},
			"leave": func(t *rapid.T) {
				id := rapid.Uint64Range(0, last+1).Draw(t, "id")
				delete(model, id)
				r.remove(id)
			},
			"": func(t *rapid.T) {
				if r.len() != len(model) {
					t.Fatalf("%d clients, want %d", r.len(), len(model))
				}
				if r.empty > max(minCompaction, len(r.slots)/2) {
					t.Fatalf("%d of %d places are vacant", r.empty, len(r.slots))
				}
				var want []*Conn
				for _, id := range slices.Sorted(maps.Keys(model)) {
					want = append(want, model[id])
				}
				if got := r.all(); !slices.Equal(got, want) {
					t.Fatalf("lists %d connections, want %d others", len(got), len(want))
				}
				id := rapid.Uint64Range(0, last+1).Draw(t, "sought")
				if c := r.get(id); c != model[id] {
					t.Fatalf("client %d: %p, want %p", id, c, model[id])
				}
			},
		})
	})
}
