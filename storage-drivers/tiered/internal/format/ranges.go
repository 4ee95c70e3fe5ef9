package format

import (
	"slices"
	"sort"

	"github.com/trellismq/trellis/sdk/storage"
)

// Ranges is a set of sequences from 1 to storage.MaxSequence, as ascending ranges that neither overlap nor touch.
type Ranges []storage.Range

// Overlap returns the sequences that two ranges share. If there are none, its First is above its Last.
func Overlap(a, b storage.Range) storage.Range {
	return storage.Range{First: max(a.First, b.First), Last: min(a.Last, b.Last)}
}

// Empty reports whether a range has no sequences.
func Empty(r storage.Range) bool { return r.First > r.Last }

// from returns the index of the first range that ends at or above seq.
func (s Ranges) from(seq uint64) int {
	return sort.Search(len(s), func(i int) bool { return s[i].Last >= seq })
}

// Add adds a range that is not empty.
func (s *Ranges) Add(r storage.Range) {
	all := *s
	from := all.from(r.First - 1)
	to := from
	for ; to < len(all) && all[to].First <= r.Last+1; to++ {
		r = storage.Range{First: min(r.First, all[to].First), Last: max(r.Last, all[to].Last)}
	}
	*s = slices.Replace(all, from, to, r)
}

// Subtract removes a range that is not empty.
func (s *Ranges) Subtract(r storage.Range) {
	all := *s
	from := all.from(r.First)
	to := from
	var rest Ranges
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

// Find returns the range that contains seq.
func (s Ranges) Find(seq uint64) (r storage.Range, found bool) {
	i := s.from(seq)
	if i == len(s) || s[i].First > seq {
		return storage.Range{}, false
	}
	return s[i], true
}

// Contains reports whether seq is in the set.
func (s Ranges) Contains(seq uint64) bool {
	_, found := s.Find(seq)
	return found
}

// Within returns a copy of the part of the set that lies in r.
func (s Ranges) Within(r storage.Range) (part Ranges) {
	for i := s.from(r.First); i < len(s) && s[i].First <= r.Last; i++ {
		part = append(part, Overlap(s[i], r))
	}
	return part
}

// Trim shortens r at both ends until neither is in the set. The result may be empty.
func (s Ranges) Trim(r storage.Range) storage.Range {
	if head, found := s.Find(r.First); found {
		r.First = head.Last + 1
	}
	if tail, found := s.Find(r.Last); found {
		r.Last = tail.First - 1
	}
	return r
}
