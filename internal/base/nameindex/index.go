package nameindex

import (
	"sort"
	"strings"
	"sync"
)

// Index is an immutable list of items. It is safe for concurrent use. A nil index is empty.
type Index[T any] struct {
	items []T
	name  func(T) string

	foldOnce sync.Once // the first search sets the fields below
	folded   string    // all names, in lower case
	starts   []int     // of each name in folded, and then its length
}

// New returns an index that owns the items.
func New[T any](items []T, name func(T) string) *Index[T] { return &Index[T]{items: items, name: name} }

// Items returns all items. The caller must not modify them.
func (x *Index[T]) Items() []T { return x.Select("", "") }

// Select returns, in their order, the items whose name begins with prefix and has part after that. Only part ignores
// the letter case. A prefix needs items that are sorted by name. The caller must not modify the result.
func (x *Index[T]) Select(prefix, part string) []T {
	if x == nil {
		return nil
	}
	from, to := x.withPrefix(prefix)
	if part == "" {
		return x.items[from:to:to]
	}
	x.foldOnce.Do(x.fold)
	return x.search(from, to, len(strings.ToLower(prefix)), strings.ToLower(part))
}

// Named returns the item with a name, or none.
func (x *Index[T]) Named(name string) []T {
	found := x.Select(name, "")
	if len(found) == 0 || x.name(found[0]) != name {
		return nil
	}
	return found[:1]
}

func (x *Index[T]) withPrefix(prefix string) (from, to int) {
	from = sort.Search(len(x.items), func(i int) bool { return prefix == "" || x.name(x.items[i]) >= prefix })
	rest := x.items[from:]
	n := sort.Search(len(rest), func(i int) bool { return prefix != "" && !strings.HasPrefix(x.name(rest[i]), prefix) })
	return from, from + n
}

func (x *Index[T]) fold() {
	var all strings.Builder
	x.starts = make([]int, len(x.items)+1)
	for i, item := range x.items {
		all.WriteString(strings.ToLower(x.name(item)))
		x.starts[i+1] = all.Len()
	}
	x.folded = all.String()
}

// search returns the items of a range whose folded name has part after its first skip bytes.
func (x *Index[T]) search(from, to, skip int, part string) (found []T) {
	for i := from; i < to; i++ {
		distance := strings.Index(x.folded[x.starts[i]:x.starts[to]], part)
		if distance < 0 {
			break
		}
		for match := x.starts[i] + distance; x.starts[i+1] <= match; {
			i++
		}
		name := x.folded[x.starts[i]:x.starts[i+1]]
		if strings.Contains(name[min(skip, len(name)):], part) { // the match may span names, or lie in the prefix
			found = append(found, x.items[i])
		}
	}
	return found
}
