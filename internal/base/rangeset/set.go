package rangeset

import (
	"cmp"
	"slices"
	"sort"
)

// maxSequence is storage.MaxSequence.
const maxSequence = 1<<63 - 1

// span is the sequences from First to Last. It is empty if First is above Last.
type span = struct{ First, Last uint64 }

// Set holds sequences from 1 to storage.MaxSequence, as sorted ranges that do not touch. The zero value is empty. Add
// and Remove change the ranges in place, so clone a set first if others read it.
type Set[R ~span] []R

// search returns the position of the first range that ends at or above seq.
func (s Set[R]) search(seq uint64) int {
	return sort.Search(len(s), func(i int) bool { return span(s[i]).Last >= seq })
}

// From returns the first run of members at or above seq.
func (s Set[R]) From(seq uint64) (R, bool) {
	i := s.search(seq)
	if i == len(s) {
		return R{}, false
	}
	run := span(s[i])
	return R{First: max(run.First, seq), Last: run.Last}, true
}

// Find returns the whole range that contains seq.
func (s Set[R]) Find(seq uint64) (R, bool) {
	i := s.search(seq)
	if i == len(s) || span(s[i]).First > seq {
		return R{}, false
	}
	return s[i], true
}

// Contains reports whether seq is a member.
func (s Set[R]) Contains(seq uint64) bool { return len(s) > 0 && s.Covers(R{First: seq, Last: seq}) }

// Covers reports whether all sequences of a range are members.
func (s Set[R]) Covers(r R) bool {
	run, found := s.Find(span(r).First)
	return found && span(run).Last >= span(r).Last
}

// Overlaps reports whether any sequence of a range is a member.
func (s Set[R]) Overlaps(r R) bool {
	run, found := s.From(span(r).First)
	return found && span(run).First <= span(r).Last
}

// Count returns the number of members.
func (s Set[R]) Count() (n uint64) {
	for _, r := range s {
		n += span(r).Last - span(r).First + 1
	}
	return n
}

// Within returns a copy of the part of the set that lies in a range that is not empty.
func (s Set[R]) Within(r R) (part Set[R]) {
	bounds := span(r)
	for i := s.search(bounds.First); i < len(s) && span(s[i]).First <= bounds.Last; i++ {
		run := span(s[i])
		part = append(part, R{First: max(run.First, bounds.First), Last: min(run.Last, bounds.Last)})
	}
	return part
}

// Trim shortens a range at both ends until neither is a member. The result may be empty.
func (s Set[R]) Trim(r R) R {
	rest := span(r)
	if head, found := s.Find(rest.First); found {
		rest.First = span(head).Last + 1
	}
	if tail, found := s.Find(rest.Last); found {
		rest.Last = span(tail).First - 1
	}
	return R(rest)
}

// Add inserts the sequences of some ranges, which may be empty.
func (s *Set[R]) Add(ranges ...R) {
	for _, r := range ranges {
		added := span{First: max(span(r).First, 1), Last: min(span(r).Last, maxSequence)}
		if added.First > added.Last {
			continue
		}
		all := *s
		from := all.search(added.First - 1)
		to := from
		for ; to < len(all) && span(all[to]).First-1 <= added.Last; to++ {
			run := span(all[to])
			added = span{First: min(added.First, run.First), Last: max(added.Last, run.Last)}
		}
		*s = slices.Replace(all, from, to, R(added))
	}
}

// Remove deletes the sequences of a range, which may be empty.
func (s *Set[R]) Remove(r R) {
	all, gone := *s, span(r)
	if !all.Overlaps(r) {
		return
	}
	var rest []R
	from := all.search(gone.First)
	to := from
	for ; to < len(all) && span(all[to]).First <= gone.Last; to++ {
		run := span(all[to])
		if run.First < gone.First {
			rest = append(rest, R{First: run.First, Last: gone.First - 1})
		}
		if run.Last > gone.Last {
			rest = append(rest, R{First: gone.Last + 1, Last: run.Last})
		}
	}
	*s = slices.Replace(all, from, to, rest...)
}

// Union returns a new set with the members of s and of some ranges that are not empty. It sorts the ranges in place.
// Unlike Add, it passes over the set once for any number of ranges.
func (s Set[R]) Union(ranges []R) (all Set[R]) {
	slices.SortFunc(ranges, func(a, b R) int { return cmp.Compare(span(a).First, span(b).First) })
	for len(s) > 0 || len(ranges) > 0 {
		var next span
		if len(ranges) == 0 || len(s) > 0 && span(s[0]).First < span(ranges[0]).First {
			next, s = span(s[0]), s[1:]
		} else {
			next, ranges = span(ranges[0]), ranges[1:]
		}
		if last := len(all) - 1; last >= 0 && next.First <= span(all[last]).Last+1 {
			run := span(all[last])
			all[last] = R{First: run.First, Last: max(run.Last, next.Last)}
		} else {
			all = append(all, R(next))
		}
	}
	return all
}
