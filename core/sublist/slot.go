package sublist

// slot holds the entries of one subject. Most subjects have a single entry, which is stored inline; several share an
// entrySet. The zero slot is empty.
type slot[E Entry] struct {
	one      E
	entrySet *entrySet[E]
}

// add returns the slot with e in it, and whether e is the first of its queue
// (or the first plain entry). ok is false when e was there before.
func (s slot[E]) add(e E) (with slot[E], first, ok bool) {
	var none E
	switch {
	case s.entrySet != nil:
		first, ok = s.entrySet.add(e)
		return s, first, ok
	case s.one == none:
		return slot[E]{one: e}, true, true
	case s.one == e:
		return s, false, false
	}
	c := new(entrySet[E])
	c.add(s.one)
	first, ok = c.add(e)
	return slot[E]{entrySet: c}, first, ok
}

// remove returns the slot without e, and whether e was the last of its queue.
// ok is false when e was not there.
func (s slot[E]) remove(e E) (without slot[E], last, ok bool) {
	switch {
	case s.entrySet == nil && s.one != e:
		return s, false, false
	case s.entrySet == nil:
		return slot[E]{}, true, true
	}
	last, ok = s.entrySet.remove(e)
	if one, single := s.entrySet.single(); single {
		return slot[E]{one: one}, last, ok
	}
	return s, last, ok
}

// empty reports whether the slot has no entries. An entrySet has at least two.
func (s slot[E]) empty() bool {
	var none E
	return s.entrySet == nil && s.one == none
}

// collect adds the slot's entries to r.
func (s slot[E]) collect(r *Result[E]) {
	if s.entrySet != nil {
		s.entrySet.collect(r)
		return
	}
	if queue := s.one.Queue(); queue != "" {
		g := r.group(queue)
		g.Members = appendWeighted(g.Members, s.one)
		return
	}
	r.Plain = append(r.Plain, s.one)
}

// appendWeighted appends e once for each unit of its weight.
func appendWeighted[E Entry](members []E, e E) []E {
	for range weight(e) {
		members = append(members, e)
	}
	return members
}

// weight returns the clamped weight of e.
func weight[E Entry](e E) int {
	return min(max(e.Weight(), 1), MaxWeight)
}
