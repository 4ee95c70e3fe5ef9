package index

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/subject"
)

// An index answers as a plain map of messages does, whatever was added and removed before.
func TestIndexModel(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		x, model := New(), make(map[uint64]string)
		spread := rapid.SampledFrom([]int{1, 3, 100, 5000}).Draw(t, "subjects")
		last := rapid.SampledFrom([]uint64{0, 7, 1 << 40}).Draw(t, "last")
		seq := func(what string) uint64 {
			return last - min(last, rapid.Uint64Range(0, uint64(len(model))+5).Draw(t, what))
		}
		filters := map[string]*Filter{}
		for _, pattern := range []string{">", "s.*", "s.1", "s.2.>", "*.0"} {
			filters[pattern] = x.NewFilter(pattern)
		}
		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				for range rapid.SampledFrom([]int{1, 50, 3000}).Draw(t, "messages") {
					last++
					number := last * 7919 % uint64(spread)
					name := fmt.Sprint("s.", number)
					if number%2 == 1 {
						name = fmt.Sprint("s.", number%9, ".", number)
					}
					x.Add(last, []byte(name), Size(last)&^headerFlag)
					model[last] = name
				}
			},
			"gap": func(t *rapid.T) {
				last += rapid.SampledFrom([]uint64{1, 100, blockRows, farBack, farBack + 5}).Draw(t, "wide")
			},
			"remove": func(t *rapid.T) {
				at := seq("seq")
				m, ok := x.Remove(at)
				if _, want := model[at]; ok != want || ok && m.Size != Size(at)&^headerFlag {
					t.Fatalf("removing %d: %+v, %v", at, m, ok)
				}
				delete(model, at)
			},
			"thin": func(t *rapid.T) {
				keep := rapid.SampledFrom([]uint64{2, 10, 1000}).Draw(t, "keep")
				for _, at := range slices.Sorted(maps.Keys(model)) {
					if at%keep != 0 {
						x.Remove(at)
						delete(model, at)
					}
				}
			},
			"order": func(t *rapid.T) {
				if x.subjects.order != nil {
					x.subjects.replaceOrder(nil)
				}
				x.subjects.sorting = new(sorting)
				x.subjects.buildOrder(changing{func() {
					at := last - min(last, uint64(len(model)/2)) // something goes, and something comes, while it is sorted
					x.Remove(at)
					delete(model, at)
					last++
					model[last] = fmt.Sprint("s.2.", last)
					x.Add(last, []byte(model[last]), Size(last)&^headerFlag)
				}})
			},
			"": func(t *rapid.T) { checkIndex(t, x, model, filters, seq("from")) },
		})
	})
}

// changing is a lock under which something is done before it is given.
type changing struct{ first func() }

func (c changing) Lock() { c.first() }
func (changing) Unlock() {}

func checkIndex(t *rapid.T, x *Index, model map[uint64]string, filters map[string]*Filter, from uint64) {
	if x.rows.count != uint64(len(model)) {
		t.Fatalf("%d messages, want %d", x.rows.count, len(model))
	}
	seqs := slices.Sorted(maps.Keys(model))
	bySubject := make(map[string][]uint64)
	for _, seq := range seqs {
		bySubject[model[seq]] = append(bySubject[model[seq]], seq)
	}
	if x.subjects.count != len(bySubject) {
		t.Fatalf("%d subjects, want %d", x.subjects.count, len(bySubject))
	}
	for name, of := range bySubject {
		number := x.subjects.find([]byte(name))
		if number == NoSubject || string(x.subjects.name(number)) != name {
			t.Fatalf("%s has number %d", name, number)
		}
		e := *x.subjects.entry(number)
		if int(e.count) != len(of) || e.last != of[len(of)-1] || x.subjects.firstBound(number) > of[0] {
			t.Fatalf("%s: %+v, want %v", name, e, of)
		}
		if len(of) < 5 || len(bySubject) < 5 {
			if first := x.FirstOf(number); first != of[0] {
				t.Fatalf("%s begins with %d, want %d", name, first, of[0])
			}
		}
	}
	for pattern, f := range filters {
		if again := x.NewFilter(pattern); again != nil {
			if again.count != f.count || !slices.Equal(trimmed(again.members), trimmed(f.members)) {
				t.Fatalf("%s: %d subjects are found, want %d", pattern, again.count, f.count)
			}
			again.Release()
		}
		var want []uint64
		for _, seq := range seqs {
			if seq >= from && subject.Matches(pattern, model[seq]) {
				want = append(want, seq)
			}
		}
		var got []uint64
		for m := range x.Messages(from, f) {
			got = append(got, m.Seq)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%s from %d: %d messages, want %d", pattern, from, len(got), len(want))
		}
		next, previous := uint64(0), uint64(0)
		if len(want) > 0 {
			next = want[0]
		}
		for _, seq := range seqs {
			if seq <= from && subject.Matches(pattern, model[seq]) {
				previous = seq
			}
		}
		if got := x.Next(from, f); got != next {
			t.Fatalf("%s from %d: %d is next, want %d", pattern, from, got, next)
		}
		if got := x.Previous(from, f); got != previous {
			t.Fatalf("%s up to %d: %d is the last, want %d", pattern, from, got, previous)
		}
	}
}

// trimmed is a set without the room behind its last member.
func trimmed(b bitset) bitset {
	for len(b) > 0 && b[len(b)-1] == 0 {
		b = b[:len(b)-1]
	}
	return b
}
