package broker

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// A roster is a map that lists what is in it by number.
func TestRoster(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var r roster
		model := make(map[uint64]*Client)
		last := uint64(0)
		var late []uint64 // numbers that were given out, and whose clients have yet to enter
		enter := func(id uint64) {
			c := new(Client)
			c.target.id = id
			model[id] = c
			r.enter(id, c)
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
				for range 3 * fewVacant {
					last++
					enter(last)
				}
				for id := first; id <= last-5; id++ {
					delete(model, id)
					r.leave(id)
				}
			},
			"leave": func(t *rapid.T) {
				id := rapid.Uint64Range(0, last+1).Draw(t, "id")
				delete(model, id)
				r.leave(id)
			},
			"": func(t *rapid.T) {
				if r.len() != len(model) {
					t.Fatalf("%d clients, want %d", r.len(), len(model))
				}
				if r.vacant > max(fewVacant, len(r.places)/2) {
					t.Fatalf("%d of %d places are vacant", r.vacant, len(r.places))
				}
				var want []*Client
				for _, id := range slices.Sorted(maps.Keys(model)) {
					want = append(want, model[id])
				}
				if got := r.appendTo(nil); !slices.Equal(got, want) {
					t.Fatalf("lists %v, want %v", got, want)
				}
				id := rapid.Uint64Range(0, last+1).Draw(t, "sought")
				if c, ok := r.client(id); c != model[id] || ok != (model[id] != nil) {
					t.Fatalf("client %d: %v, %v", id, c, ok)
				}
			},
		})
	})
}
