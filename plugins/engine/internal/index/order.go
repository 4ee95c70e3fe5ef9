package index

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"sync"
)

// order sorts the subjects by name, so that a prefix query need not scan them all. It takes four bytes per subject,
// and is built in the background after the first such query.
//
// A removed subject keeps its name and ID until the next merge, because binary search needs them.
type order struct {
	sorted  []SubjectID // by name
	members bitset      // of sorted
	recent  []SubjectID // added since the last merge; unsorted, and possibly removed or repeated
	retired []SubjectID // in sorted, but removed
}

const (
	minOrdered   = 1 << 12 // with fewer subjects, queries scan them all
	mergeDivisor = 64      // a query merges when more than 1/mergeDivisor of the subjects have changed
	sortChunk    = 1 << 12 // subjects copied per lock acquisition
)

// sorting records the changes made while an order is being built.
type sorting struct {
	changed bitset
	recent  []SubjectID
}

func (s *subjectTable) noteAdded(id SubjectID) {
	if s.sorting != nil {
		s.sorting.changed.add(id)
		s.sorting.recent = append(s.sorting.recent, id)
	}
	if o := s.order; o != nil {
		if o.recent = append(o.recent, id); len(o.recent) > int(s.maxID)+minOrdered {
			s.replaceOrder(nil) // no query has needed it for a long time
		}
	}
}

// retire reports whether the order still needs the name of a removed subject.
func (s *subjectTable) retire(id SubjectID) bool {
	if s.sorting != nil {
		s.sorting.changed.add(id)
	}
	if s.order == nil || !s.order.members.has(id) {
		return false
	}
	s.order.retired = append(s.order.retired, id)
	return true
}

func (s *subjectTable) replaceOrder(with *order) {
	for _, id := range s.order.retired {
		s.order.members.remove(id) // one at a time: the others must keep their names until their turn
		s.recycle(id)
	}
	s.order = with
}

func (s *subjectTable) hasName(id SubjectID) bool {
	return s.entry(id).count > 0 || s.order != nil && s.order.members.has(id)
}

// merge folds the recent changes into the order if there are enough of them.
func (s *subjectTable) merge() {
	o := s.order
	if (len(o.recent)+len(o.retired))*mergeDivisor <= len(o.sorted)+minOrdered*mergeDivisor/16 {
		return
	}
	var first []byte
	byName := func(a, b SubjectID) int {
		first = append(first[:0], s.name(a)...)
		return bytes.Compare(first, s.name(b))
	}
	recent := slices.DeleteFunc(o.recent, func(id SubjectID) bool {
		return s.entry(id).count == 0 || o.members.has(id)
	})
	slices.SortFunc(recent, byName)
	merged := make([]SubjectID, 0, s.count)
	keep := func(ids []SubjectID) {
		for _, id := range ids {
			if s.entry(id).count > 0 {
				merged = append(merged, id)
			}
		}
	}
	rest := o.sorted
	for _, id := range slices.Compact(recent) {
		at, _ := slices.BinarySearchFunc(rest, id, byName)
		keep(rest[:at])
		merged, rest = append(merged, id), rest[at:]
	}
	keep(rest)
	s.replaceOrder(newOrder(merged))
}

func newOrder(sorted []SubjectID) *order {
	o := &order{sorted: sorted}
	for _, id := range sorted {
		o.members.add(id)
	}
	return o
}

// withPrefix visits the subjects that begin with prefix, some possibly twice.
func (s *subjectTable) withPrefix(prefix []byte, visit func(SubjectID)) {
	s.merge()
	o := s.order
	first := sort.Search(len(o.sorted), func(i int) bool { return bytes.Compare(s.name(o.sorted[i]), prefix) >= 0 })
	for _, id := range o.sorted[first:] {
		if !bytes.HasPrefix(s.name(id), prefix) {
			break
		}
		if s.entry(id).count > 0 {
			visit(id)
		}
	}
	for _, id := range o.recent {
		if s.entry(id).count > 0 && bytes.HasPrefix(s.name(id), prefix) {
			visit(id)
		}
	}
}

// buildOrder sorts all subjects. It takes the stream's lock repeatedly, but only briefly.
func (s *subjectTable) buildOrder(lock sync.Locker) {
	type named struct {
		id   SubjectID
		name []byte
	}
	var all []named
	for id, done := SubjectID(1), false; !done; {
		lock.Lock()
		end := min(s.maxID, id+sortChunk-1)
		text := make([]byte, 0, sortChunk*32)
		for ; id <= end; id++ {
			if s.entry(id).count > 0 {
				start := len(text)
				text = append(text, s.name(id)...)
				all = append(all, named{id, text[start:len(text):len(text)]})
			}
		}
		done = end == s.maxID
		lock.Unlock()
	}
	slices.SortFunc(all, func(a, b named) int { return cmp.Or(bytes.Compare(a.name, b.name), cmp.Compare(a.id, b.id)) })
	lock.Lock()
	defer lock.Unlock()
	during := s.sorting
	sorted := make([]SubjectID, 0, len(all))
	for _, each := range all {
		if !during.changed.has(each.id) {
			sorted = append(sorted, each.id)
		}
	}
	s.order, s.sorting = newOrder(sorted), nil
	s.order.recent = during.recent
}
