package engine

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"sync"
)

// order has the subjects of an index by their names, so that those with the beginning that a pattern asks for are found without looking at all. It is made when somebody
// asks for the first time, aside, and is four bytes a subject.
//
// A subject that goes keeps its name and number until the next merge: otherwise nothing could be found by its neighbours.
type order struct {
	sorted  []uint32 // by name
	has     bits     // that are in sorted
	recent  []uint32 // have come since: without order, and some of them gone or there twice
	retired []uint32 // are in sorted, and have gone
}

const (
	leastOrdered = 1 << 12 // subjects below which all of them are looked at
	mostRecent   = 64      // the part of the subjects that may be without order when somebody asks
)

// sorting is an order that is being made. What comes and goes meanwhile is noted.
type sorting struct {
	changed bits
	recent  []uint32
}

// came notes a subject that is new.
func (s *subjects) came(number uint32) {
	if s.sorting != nil {
		s.sorting.changed.add(number)
		s.sorting.recent = append(s.sorting.recent, number)
	}
	if o := s.order; o != nil {
		if o.recent = append(o.recent, number); len(o.recent) > int(s.made)+leastOrdered {
			s.replace(nil) // nobody asks any more
		}
	}
}

// retire keeps the name of a subject that has gone, if the order needs it.
func (s *subjects) retire(number uint32) bool {
	if s.sorting != nil {
		s.sorting.changed.add(number)
	}
	if s.order == nil || !s.order.has.has(number) {
		return false
	}
	s.order.retired = append(s.order.retired, number)
	return true
}

// replace puts another order in place of the one there is, or none.
func (s *subjects) replace(with *order) {
	for _, number := range s.order.retired {
		s.order.has.remove(number) // one after the other: the others keep their names until it is their turn
		s.reuse(number)
	}
	s.order = with
}

// keeps tells whether a number has a name.
func (s *subjects) keeps(number uint32) bool {
	return s.entry(number).count > 0 || s.order != nil && s.order.has.has(number)
}

// merge makes an order of all subjects, if enough have come or gone.
func (s *subjects) merge() {
	o := s.order
	if (len(o.recent)+len(o.retired))*mostRecent <= len(o.sorted)+leastOrdered*mostRecent/16 {
		return
	}
	var first []byte
	byName := func(a, b uint32) int {
		first = append(first[:0], s.name(a)...)
		return bytes.Compare(first, s.name(b))
	}
	recent := slices.DeleteFunc(o.recent, func(number uint32) bool { return s.entry(number).count == 0 || o.has.has(number) })
	slices.SortFunc(recent, byName)
	recent = slices.Compact(recent)
	merged := make([]uint32, 0, s.count)
	keep := func(some []uint32) {
		for _, number := range some {
			if s.entry(number).count > 0 {
				merged = append(merged, number)
			}
		}
	}
	rest := o.sorted
	for _, number := range recent {
		at, _ := slices.BinarySearchFunc(rest, number, byName)
		keep(rest[:at])
		merged = append(merged, number)
		rest = rest[at:]
	}
	keep(rest)
	s.replace(newOrder(merged))
}

func newOrder(sorted []uint32) *order {
	o := &order{sorted: sorted}
	for _, number := range sorted {
		o.has.add(number)
	}
	return o
}

// beginning visits the subjects whose names begin so, some perhaps twice.
func (s *subjects) beginning(prefix []byte, visit func(number uint32)) {
	s.merge()
	o := s.order
	first := sort.Search(len(o.sorted), func(i int) bool { return bytes.Compare(s.name(o.sorted[i]), prefix) >= 0 })
	for _, number := range o.sorted[first:] {
		if !bytes.HasPrefix(s.name(number), prefix) {
			break
		}
		if s.entry(number).count > 0 {
			visit(number)
		}
	}
	for _, number := range o.recent {
		if s.entry(number).count > 0 && bytes.HasPrefix(s.name(number), prefix) {
			visit(number)
		}
	}
}

// named is a subject outside the lock.
type named struct {
	number uint32
	name   []byte
}

// sort makes the order. It takes the lock of the index again and again, but not for long.
func (s *subjects) sort(lock sync.Locker) {
	var all []named
	for number, last := uint32(1), false; !last; {
		lock.Lock()
		end := min(s.made, number+listed-1)
		text := make([]byte, 0, listed*32)
		for ; number <= end; number++ {
			if s.entry(number).count > 0 {
				start := len(text)
				text = append(text, s.name(number)...)
				all = append(all, named{number, text[start:len(text):len(text)]})
			}
		}
		last = end == s.made
		lock.Unlock()
	}
	slices.SortFunc(all, func(a, b named) int { return cmp.Or(bytes.Compare(a.name, b.name), cmp.Compare(a.number, b.number)) })
	lock.Lock()
	defer lock.Unlock()
	during := s.sorting
	sorted := make([]uint32, 0, len(all))
	for _, each := range all {
		if !during.changed.has(each.number) {
			sorted = append(sorted, each.number)
		}
	}
	s.order, s.sorting = newOrder(sorted), nil
	s.order.recent = during.recent
}
