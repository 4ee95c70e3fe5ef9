package seqset

import (
	"slices"
	"sort"

	"github.com/trellismq/trellis/sdk/storage"
)

// Set holds sequences from 1 to storage.MaxSequence, as sorted ranges that do not touch. The zero value is empty.
type Set []storage.Range

// One returns the range of a single sequence.
func One(seq uint64) storage.Range { return storage.Range{First: seq, Last: seq} }

// search returns the position of the first range that ends at or above seq.
func (s Set) search(seq uint64) int {
	return sort.Search(len(s), func(i int) bool { return s[i].Last >= seq })
}

// From returns the first run of members at or above seq.
func (s Set) From(seq uint64) (storage.Range, bool) {
	i := s.search(seq)
	if i == len(s) {
		return storage.Range{}, false
	}
	return storage.Range{First: max(s[i].First, seq), Last: s[i].Last}, true
}

// Contains reports whether seq is a member.
func (s Set) Contains(seq uint64) bool { return len(s) > 0 && s.Covers(One(seq)) }

// Covers reports whether all sequences of a range are members.
func (s Set) Covers(r storage.Range) bool {
	run, ok := s.From(r.First)
	return ok && run.First == r.First && run.Last >= r.Last
}

// Overlaps reports whether any sequence of a range is a member.
func (s Set) Overlaps(r storage.Range) bool {
	run, ok := s.From(r.First)
	return ok && run.First <= r.Last
}

// Count returns the number of members.
func (s Set) Count() (n uint64) {
	for _, r := range s {
		n += r.Last - r.First + 1
	}
	return n
}

// Add inserts ranges. It ignores those that end before they begin.
func (s *Set) Add(ranges ...storage.Range) {
	for _, r := range ranges {
		r = storage.Range{First: max(r.First, 1), Last: min(r.Last, storage.MaxSequence)}
		if r.First > r.Last {
			continue
		}
		all := *s
		from := all.search(r.First - 1)
		to := from
		for ; to < len(all) && all[to].First-1 <= r.Last; to++ {
			r = storage.Range{First: min(r.First, all[to].First), Last: max(r.Last, all[to].Last)}
		}
		*s = slices.Replace(all, from, to, r)
	}
}

// Remove deletes the sequences of a range.
func (s *Set) Remove(r storage.Range) {
	all := *s
	if !all.Overlaps(r) {
		return
	}
	var rest []storage.Range
	from := all.search(r.First)
	to := from
	for ; to < len(all) && all[to].First <= r.Last; to++ {
		if all[to].First < r.First {
			rest = append(rest, storage.Range{First: all[to].First, Last: r.First - 1})
		}
		if all[to].Last > r.Last {
			rest = append(rest, storage.Range{First: r.Last + 1, Last: all[to].Last})
		}
	}
	*s = slices.Replace(all, from, to, rest...)
}
