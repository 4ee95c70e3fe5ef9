package index

import (
	"iter"
	"math/bits"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
)

// Filter is the set of subjects that match any of some patterns. It stays current while subjects come and go. The nil
// Filter matches every subject.
type Filter struct {
	index    *Index
	patterns []string
	members  bitset
	count    int // of members
}

// NewFilter returns the filter for some patterns, or nil if they exclude nothing. The caller must release it.
func (x *Index) NewFilter(patterns ...string) *Filter {
	if len(patterns) == 0 || slices.Contains(patterns, ">") {
		return nil
	}
	f := &Filter{index: x, patterns: patterns}
	x.filters[f] = struct{}{}
	for _, p := range patterns {
		switch prefix := literalPrefix(p); {
		case len(prefix) == len(p):
			if id := x.subjects.find([]byte(p)); id != NoSubject {
				f.add(id)
			}
		case prefix != "" && x.ordered():
			x.subjects.withPrefix([]byte(prefix), func(id SubjectID) { f.consider(id, x.subjects.name(id)) })
		default: // this scan covers the other patterns too
			for id := range x.subjects.all {
				f.consider(id, x.subjects.name(id))
			}
			return f
		}
	}
	return f
}

// literalPrefix returns the part of a pattern before its first wildcard.
func literalPrefix(pattern string) string {
	for at := 0; at < len(pattern); {
		token, _, _ := strings.Cut(pattern[at:], ".")
		if token == "*" || token == ">" {
			return pattern[:at]
		}
		at += len(token) + 1
	}
	return pattern
}

// ordered reports whether prefix queries are available. If not, it starts building the order when that pays.
func (x *Index) ordered() bool {
	s := x.subjects
	if s.order == nil && s.sorting == nil && s.count >= minOrdered && x.Background != nil {
		s.sorting = new(sorting)
		x.Background(s.buildOrder)
	}
	return s.order != nil
}

// Release ends the use of a filter.
func (f *Filter) Release() {
	if f != nil {
		delete(f.index.filters, f)
	}
}

// Matches reports whether a subject is in the filter. NoSubject never is.
func (f *Filter) Matches(id SubjectID) bool {
	if f == nil {
		return id != NoSubject
	}
	return f.members.has(id)
}

// consider adds a subject if it matches.
func (f *Filter) consider(id SubjectID, name []byte) {
	for _, p := range f.patterns {
		if subject.Matches(p, name) {
			f.add(id)
			return
		}
	}
}

func (f *Filter) add(id SubjectID) {
	if !f.members.has(id) {
		f.members.add(id)
		f.count++
	}
}

func (f *Filter) remove(id SubjectID) {
	if f.members.has(id) {
		f.members.remove(id)
		f.count--
	}
}

// Subjects yields the subjects in a filter whose ID is at least from, in the order of their IDs.
func (x *Index) Subjects(from SubjectID, f *Filter) iter.Seq[SubjectID] {
	return func(yield func(SubjectID) bool) {
		if f == nil {
			for id := max(from, 1); id <= x.subjects.maxID; id++ {
				if x.subjects.entry(id).count > 0 && !yield(id) {
					return
				}
			}
			return
		}
		for i := int(from / 64); i < len(f.members); i++ {
			for word := f.members[i]; word != 0; word &= word - 1 {
				if id := SubjectID(64*i + bits.TrailingZeros64(word)); id >= from && !yield(id) {
					return
				}
			}
		}
	}
}
