package topic

import "github.com/trellismq/trellis/core/subject"

// Index finds the filters that match a subject by the rules of MQTT, at a cost that does not grow with the filters
// that do not match. The zero value is empty. It has no lock.
type Index[V any] struct {
	*trees[V] // nil until the first Set, which keeps connections without filters small
}

type trees[V any] struct {
	filters subject.Tree[indexed[V]]
	parents subject.Tree[indexed[V]] // the filters that end in ".>", by the level above that
}

type indexed[V any] struct {
	value    V
	wildcard bool // the first level is one
}

// Len returns the number of filters.
func (x *Index[V]) Len() int {
	if x.trees == nil {
		return 0
	}
	return x.filters.Len()
}

// Get returns the value of exactly this filter subject, or the zero value.
func (x *Index[V]) Get(filterSubject string) (value V) {
	if x.trees == nil {
		return value
	}
	entry, _ := x.filters.Get(filterSubject)
	return entry.value
}

// Set adds or replaces a filter.
func (x *Index[V]) Set(filterSubject string, value V) {
	if x.trees == nil {
		x.trees = new(trees[V])
	}
	entry := indexed[V]{value, StartsWithWildcard(filterSubject)}
	x.filters.Set(filterSubject, entry)
	if parent, ok := Parent(filterSubject); ok {
		x.parents.Set(parent, entry)
	}
}

// Delete removes a filter, if it is there.
func (x *Index[V]) Delete(filterSubject string) {
	if x.trees == nil {
		return
	}
	x.filters.Delete(filterSubject)
	if parent, ok := Parent(filterSubject); ok {
		x.parents.Delete(parent)
	}
}

// Match calls visit for each filter that matches a subject, until it returns false. It reports whether it came to the
// end.
func (x *Index[V]) Match(name string, visit func(V) bool) bool {
	if x.trees == nil {
		return true
	}
	hidden := len(name) > 0 && name[0] == '$'
	each := func(entry indexed[V]) bool { return hidden && entry.wildcard || visit(entry.value) }
	return x.filters.Match(name, each) && x.parents.Match(name, each)
}

// Matches reports whether the subject of a filter matches a subject by the rules of MQTT.
func Matches(filterSubject, name string) bool {
	parent, hasParent := Parent(filterSubject)
	return (subject.Matches(filterSubject, name) || hasParent && subject.Matches(parent, name)) &&
		!Hides(filterSubject, name)
}

// Subjects returns the subject of a filter, and the one of its parent level if "#" matches that too.
func Subjects(filterSubject string) []string {
	if parent, ok := Parent(filterSubject); ok {
		return []string{filterSubject, parent}
	}
	return []string{filterSubject}
}
