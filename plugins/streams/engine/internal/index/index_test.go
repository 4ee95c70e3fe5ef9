package index

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// naiveIndex is the reference model: a list of messages, scanned for every question.
type naiveIndex []naiveMessage

type naiveMessage struct {
	seq  uint64
	name string
}

func sizeFor(seq uint64) Size { return NewSize(int(seq%40_000), seq%3 == 0) }

// matching returns the messages that match any of some patterns.
func (n naiveIndex) matching(patterns []string) naiveIndex {
	return slices.DeleteFunc(slices.Clone(n), func(m naiveMessage) bool {
		return !slices.ContainsFunc(patterns, func(p string) bool {
			return p == ">" || subject.Matches(p, m.name) || !subject.HasWildcard(p) && p == m.name
		})
	})
}

// rank returns the number of messages below seq.
func (n naiveIndex) rank(seq uint64) int {
	return len(n) - len(slices.DeleteFunc(n.seqs(), func(s uint64) bool { return s < seq }))
}

func (n naiveIndex) seqs() (seqs []uint64) {
	for _, m := range n {
		seqs = append(seqs, m.seq)
	}
	return seqs
}

func (n naiveIndex) at(i int) uint64 {
	if i < 0 || i >= len(n) {
		return 0
	}
	return n[i].seq
}

var deep = strings.Repeat("d.", maxDepth+1)

var modelFilters = [][]string{
	{">"}, {"s.>"}, {"*.>"}, {"s.*"}, {"s.1"}, {"s.0"}, {"s.2.>"}, {"*.0"}, {"*.*.5"}, {"*.*.*"}, {"s.*.>"}, {"t.>"},
	{"*.3.*", "s.*.3", "s.4"}, {"s.*", "*.1.*", "*.*"}, {"s.>.ignored"}, {"s..*"}, {"s..1"}, {"none.*"}, {deep + "7"},
	{deep + "*"}, {"*." + deep[2:] + "14"}, {deep + ">"}, {"s.0", "s.2", "s.4", "s.6", "s.8", "a", "b", "c", "*.5.*"},
}

// modelRun applies the same random changes to an index and to the model.
type modelRun struct {
	*testing.T
	*rand.Rand
	x        *Index
	model    naiveIndex
	last     uint64
	spread   int  // number of distinct subjects
	varied   bool // some subjects are malformed, very long, or outside "s.>"
	longTerm map[int]*Filter
	cache    *pagecache.Cache // nil: the index gets no pages
	stored   []*storedPages   // by sequence
}

func (r *modelRun) subject(n int) string {
	switch {
	case r.varied && n%7 == 0:
		return fmt.Sprint(deep, n)
	case r.varied && n%11 == 0:
		return fmt.Sprint("s..", n%3)
	case r.varied && n%13 == 0:
		return fmt.Sprint("t.*.", n)
	case n%2 == 1:
		return fmt.Sprint("s.", n%9, ".", n/18)
	}
	return fmt.Sprint("s.", n)
}

func pick[T any](r *modelRun, from ...T) T { return from[r.IntN(len(from))] }

// someSeq returns a sequence at or near a message, or at one of the ends.
func (r *modelRun) someSeq() uint64 {
	return pick(r, r.model.at(r.IntN(len(r.model)+1)), r.model.at(r.IntN(len(r.model)+1))+1, r.last, r.last+1, 1)
}

func (r *modelRun) removeIf(remove func(naiveMessage) bool) {
	var gone []uint64
	r.model = slices.DeleteFunc(r.model, func(m naiveMessage) bool {
		if remove(m) {
			gone = append(gone, m.seq)
			return true
		}
		return false
	})
	if r.IntN(2) == 0 {
		r.Shuffle(len(gone), func(i, j int) { gone[i], gone[j] = gone[j], gone[i] })
	}
	for _, seq := range gone {
		if m, ok := r.x.Remove(seq); !ok || m.Size != sizeFor(seq) || r.x.Contains(seq) {
			r.Fatalf("removing %d: %+v, %v", seq, m, ok)
		}
	}
}

func (r *modelRun) change() {
	switch r.IntN(10) {
	default:
		first, width := r.IntN(r.spread), pick(r, 1, 3, r.spread, r.spread)
		for range pick(r, 1, 50, 700, 5000) {
			r.last++
			name := r.subject((first + r.IntN(width)) % r.spread)
			r.x.Add(r.last, []byte(name), sizeFor(r.last))
			r.model = append(r.model, naiveMessage{r.last, name})
		}
	case 0:
		r.last += pick[uint64](r, 1, 100, blockRows, farBack, farBack+5)
	case 1:
		keep := pick(r, 2, 10, 1000)
		r.removeIf(func(naiveMessage) bool { return r.IntN(keep) != 0 })
	case 2:
		from, length := r.someSeq(), pick[uint64](r, 1, 200, 5000)
		r.removeIf(func(m naiveMessage) bool { return m.seq >= from && m.seq < from+length })
	case 3:
		end := r.someSeq()
		r.x.RemoveBefore(end)
		r.model = r.model[r.model.rank(end):]
	}
}

// restore replaces the index with a copy that is made as from a checkpoint.
func (r *modelRun) restore() {
	old := r.x
	r.x = New(r.cache)
	r.x.BeginRestore(old.MaxSubjectID(), cmp.Or(old.Next(0, nil), r.last+1), old.PagedTo())
	r.restoreExtents()
	for m := range old.Messages(old.PagedTo()+1, nil) {
		r.x.Restore(m)
	}
	r.x.EndRestore(old.Name)
	clear(r.longTerm)
}

func (r *modelRun) checkSubjects() {
	var want Totals
	bySubject, nameBytes := make(map[string][]uint64), 0
	for _, m := range r.model {
		want.add(sizeFor(m.seq))
		bySubject[m.name] = append(bySubject[m.name], m.seq)
	}
	for name, seqs := range bySubject {
		nameBytes += len(name)
		id := r.x.Lookup([]byte(name))
		if id == NoSubject || string(r.x.Name(id)) != name || r.x.CountOf(id) != int64(len(seqs)) ||
			r.x.LastOf([]byte(name)) != seqs[len(seqs)-1] || r.IntN(3) == 0 && r.x.FirstOf(id) != seqs[0] {
			r.Fatalf("%s has ID %d and does not have the messages %v", name, id, seqs)
		}
	}
	if r.x.Totals() != want || r.x.NumSubjects() != len(bySubject) || r.x.NameBytes() != nameBytes {
		r.Fatalf("%+v of %d subjects, want %+v of %d", r.x.Totals(), r.x.NumSubjects(), want, len(bySubject))
	}
	from := r.someSeq()
	gap := from
	for i := r.model.rank(from); r.model.at(i) == gap && gap != 0; i++ {
		gap++
	}
	if got := r.x.NextGap(from); got != gap {
		r.Fatalf("the first gap from %d is %d, want %d", from, got, gap)
	}
}

// checkFilter compares every filtered query with the model. Each query gets a new filter, which has not been resolved,
// unless a long-term filter has the same patterns.
func (r *modelRun) checkFilter(patterns []string) {
	x, want, seq := r.x, r.model.matching(patterns), r.someSeq()
	rank := want.rank(seq)
	check := func(query string, run func(f *Filter) any, want any) {
		f := x.NewFilter(patterns...)
		defer f.Release()
		if got := run(f); fmt.Sprint(got) != fmt.Sprint(want) {
			r.Fatalf("%s of %q at %d: %.200s, want %.200s", query, patterns, seq, fmt.Sprint(got), fmt.Sprint(want))
		}
	}
	check("Messages", func(f *Filter) any {
		var seqs []uint64
		for m := range x.Messages(seq, f) {
			seqs = append(seqs, m.Seq)
		}
		return slices.Equal(seqs, want[rank:].seqs())
	}, true)
	check("FirstMessages", func(f *Filter) any {
		var seqs []uint64
		for m := range x.FirstMessages(seq, f) {
			seqs = append(seqs, m.Seq)
		}
		return slices.Equal(seqs, want[rank:].seqs())
	}, true)
	check("Next", func(f *Filter) any { return x.Next(seq, f) }, want.at(rank))
	check("Count", func(f *Filter) any { return x.Count(seq, f) }, len(want)-rank)
	upTo := want.rank(seq + 1)
	check("Previous", func(f *Filter) any { return x.Previous(seq, f) }, want.at(upTo-1))
	n := pick(r, 1, 2, 100)
	check("NthBefore", func(f *Filter) any { return x.NthBefore(seq, uint64(n), f) }, want.at(rank-n))

	var lasts []uint64
	seen := make(map[string]bool)
	for _, m := range slices.Backward(want[:upTo]) {
		if !seen[m.name] {
			seen[m.name], lasts = true, append(lasts, m.seq)
		}
	}
	slices.Reverse(lasts)
	check("LastPerSubject", func(f *Filter) any {
		_, fewer := x.LastPerSubject(seq, f, len(lasts)-1)
		seqs, ok := x.LastPerSubject(seq, f, len(lasts))
		return ok && slices.Equal(seqs, lasts) && fewer == (len(lasts) <= 1)
	}, true)
	check("Subjects", func(f *Filter) any {
		messages := int64(0)
		for id := range x.Subjects(NoSubject, f) {
			messages += x.CountOf(id)
		}
		return messages
	}, len(want))
}

// After any history, every query gives the same answer as the model. Half of the histories have pages.
func TestIndexMatchesNaiveModel(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Pick(24, 1200) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			r := &modelRun{T: t, Rand: rand.New(rand.NewPCG(uint64(seed), 1)), x: New(nil), longTerm: map[int]*Filter{}}
			r.spread, r.varied = []int{1, 4, 100, 600, 5000, 50_000}[seed%6], seed/6%2 == 1
			r.last = pick[uint64](r, 0, 7, 1<<40)
			if seed%24 >= 12 {
				r.cache = pagecache.New(pick[int64](r, 1, 100_000, 1<<30))
				r.x = New(r.cache)
			}
			for range testsize.Pick(20, 40) {
				r.change()
				r.page()
				r.checkSubjects()
				if r.IntN(10) == 0 {
					r.restore()
				}
				i := r.IntN(len(modelFilters))
				if f, ok := r.longTerm[i]; ok {
					r.checkFilter(modelFilters[i])
					f.Release()
					delete(r.longTerm, i)
				} else {
					r.longTerm[i] = r.x.NewFilter(modelFilters[i]...)
					r.checkFilter(modelFilters[i])
				}
				for range 3 {
					r.checkFilter(pick(r, modelFilters...))
				}
			}
			for _, f := range r.longTerm {
				f.Release()
			}
			if len(r.x.filters) > 0 || !resolvedOf(r.x).Bare() {
				t.Errorf("%d filters are left after all were released", len(r.x.filters))
			}
		})
	}
}

// An idSet has the same members as a map while it changes between its two representations.
func TestIDSetMatchesAMap(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	var set idSet
	model, conversions := make(map[SubjectID]bool), 0
	for round := range 40 {
		highest := []uint32{100, 3000, 200_000}[round%3]
		for range 2000 {
			id, wasDense := SubjectID(1+random.Uint32N(highest)), set.dense
			if round%2 == 0 {
				set.add(id)
				model[id] = true
			} else {
				for id = range set.from(id) {
					break
				}
				set.remove(id)
				delete(model, id)
			}
			if set.has(id) != model[id] || set.len() != len(model) || len(set.data) > 2*(len(model)+denseSlack)+1 {
				t.Fatalf("after a change of %d: %d members in %d words, want %d", id, set.len(), len(set.data), len(model))
			}
			if set.dense != wasDense {
				conversions++
			}
		}
		for id := range set.from(NoSubject) {
			if !model[id] {
				t.Fatalf("%d is a member", id)
			}
		}
	}
	if conversions < 3 {
		t.Errorf("only %d conversions were tested", conversions)
	}
}
