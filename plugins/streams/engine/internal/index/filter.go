package index

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/varint"
)

// Filter is the set of subjects that match any of some patterns. It stays current while subjects come and go. The nil
// Filter matches every subject.
//
// Creating a filter costs nothing. It matches by name until a query finds it worthwhile to resolve it into a set of
// subject IDs, which the index then maintains. Filters with the same patterns are shared.
type Filter struct {
	index    *Index
	key      string // in Index.filters
	refs     int
	patterns []string

	resolved bool
	members  idSet // valid if resolved

	// The plan of an unresolved filter. It is out of date when a subject has been added since.
	plannedAt  uint64 // Index.subjectsAdded plus 1; 0: never
	estimate   int    // upper bound of the number of matching subjects
	matchesAll bool
}

// A filter is resolved by its first query if it has at most so many subjects, or more than so many patterns.
const (
	maxEagerSubjects = 256
	maxLazyPatterns  = 8
)

// NewFilter returns the filter for some patterns, or nil if they exclude nothing. It keeps no reference to them. The
// caller must release the filter.
func (x *Index) NewFilter(patterns ...string) *Filter {
	if len(patterns) == 0 || slices.Contains(patterns, ">") {
		return nil
	}
	key := make([]byte, 0, 128)
	for _, p := range patterns {
		key = varint.AppendPrefixed(key, p)
	}
	f := x.filters[string(key)]
	if f == nil {
		f = &Filter{index: x, key: string(key)}
		for _, p := range patterns {
			if p, ok := normalize(p); ok {
				f.patterns = append(f.patterns, strings.Clone(p))
			}
		}
		if x.filters == nil {
			x.filters = make(map[string]*Filter)
		}
		x.filters[f.key] = f
	}
	f.refs++
	return f
}

// normalize turns a pattern that may come from a message into a literal subject or a valid subscription. It returns
// false if the pattern can match nothing.
func normalize(pattern string) (string, bool) {
	if !subject.HasWildcard(pattern) {
		return pattern, true
	}
	end := 0
	for token := range strings.SplitSeq(pattern, ".") {
		if end += len(token) + 1; token == "" {
			return "", false
		} else if token == ">" {
			break
		}
	}
	return pattern[:end-1], true
}

// Release ends one use of a filter.
func (f *Filter) Release() {
	if f == nil {
		return
	}
	if f.refs--; f.refs > 0 {
		return
	}
	x := f.index
	if delete(x.filters, f.key); !f.resolved {
		return
	}
	for _, p := range f.patterns {
		all, _ := resolvedOf(x).Get(p)
		if all = slices.DeleteFunc(all, func(other *Filter) bool { return other == f }); len(all) > 0 {
			resolvedOf(x).Set(p, all)
		} else {
			resolvedOf(x).Delete(p)
		}
	}
}

// Matches reports whether a subject is in the filter. NoSubject never is.
func (f *Filter) Matches(id SubjectID) bool {
	switch {
	case id == NoSubject:
		return false
	case f == nil:
		return true
	case f.resolved:
		return f.members.has(id)
	}
	return f.index.matchesName(id, f.patterns)
}

// matchesName reports whether a subject matches any of some patterns.
func (x *Index) matchesName(id SubjectID, patterns []string) bool {
	x.rows.steps++
	x.scratch = x.subjects.appendName(x.scratch[:0], id)
	return slices.ContainsFunc(patterns, func(p string) bool {
		return subject.Matches(p, x.scratch) || p == string(x.scratch) && !subject.HasWildcard(p)
	})
}

// prepare readies a filter for a query. It returns nil if the filter matches all current subjects.
func (f *Filter) prepare() *Filter {
	if f == nil {
		return nil
	}
	x := f.index
	if !f.resolved && f.plannedAt != x.subjectsAdded+1 {
		if f.plan(); f.estimate <= maxEagerSubjects || len(f.patterns) > maxLazyPatterns {
			f.resolve()
		}
	}
	if f.resolved && f.members.len() == x.NumSubjects() || !f.resolved && f.matchesAll {
		return nil
	}
	return f
}

// plan estimates the filter's size from the term index.
func (f *Filter) plan() {
	x := f.index
	f.plannedAt, f.estimate, f.matchesAll = x.subjectsAdded+1, 0, false
	for _, p := range f.patterns {
		switch {
		case !subject.HasWildcard(p):
			f.estimate++
		case x.subjects.terms == nil:
			f.estimate += x.NumSubjects()
		default:
			q := x.subjects.terms.plan([]byte(p))
			f.estimate += q.estimate()
			f.matchesAll = f.matchesAll || q.exact && q.estimate() == x.NumSubjects()
		}
	}
}

// resolve builds the set of members, and has the index maintain it.
func (f *Filter) resolve() {
	if f.resolved {
		return
	}
	x := f.index
	var ids []SubjectID
	for _, p := range f.patterns {
		x.matchPattern(p, func(id SubjectID) bool {
			ids = append(ids, id)
			return true
		})
		all, _ := resolvedOf(x).Get(p)
		if x.resolved == nil {
			x.resolved = new(subject.Tree[[]*Filter])
		}
		resolvedOf(x).Set(p, append(all, f))
	}
	slices.Sort(ids)
	for _, id := range ids {
		f.members.add(id)
	}
	f.resolved = true
}

// matchPattern calls yield for each subject that matches a pattern, and reports whether it came to the end.
func (x *Index) matchPattern(pattern string, yield func(SubjectID) bool) bool {
	if !subject.HasWildcard(pattern) {
		x.rows.steps++
		id := x.subjects.find([]byte(pattern))
		return id == NoSubject || yield(id)
	}
	check := func(id SubjectID) bool { return !x.matchesName(id, []string{pattern}) || yield(id) }
	if x.subjects.terms == nil {
		return intersect([]*idSet{&x.subjects.live}, &x.rows.steps, check)
	}
	q := x.subjects.terms.plan([]byte(pattern))
	return q.candidates(&x.rows.steps, check)
}

// eachSubject calls yield once for each subject of a prepared filter, in no particular order. It does not resolve the
// filter, so stopping early saves the rest of the work.
func (x *Index) eachSubject(f *Filter, yield func(SubjectID) bool) {
	switch {
	case f == nil:
		x.subjects.live.from(NoSubject)(yield)
	case f.resolved:
		f.members.from(NoSubject)(yield)
	default:
		for i, p := range f.patterns {
			once := func(id SubjectID) bool { return i > 0 && x.matchesName(id, f.patterns[:i]) || yield(id) }
			if !x.matchPattern(p, once) {
				return
			}
		}
	}
}

// updateFilters applies the addition or removal of a subject to the resolved filters that match it.
func (x *Index) updateFilters(name []byte, id SubjectID, update func(*idSet, SubjectID)) {
	resolvedOf(x).Match(subject.View(name), func(filters []*Filter) bool {
		for _, f := range filters {
			x.rows.steps++
			update(&f.members, id)
		}
		return true
	})
}
