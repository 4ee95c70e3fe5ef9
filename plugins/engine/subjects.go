package engine

import "hash/maphash"

// none is the number of no subject.
const none = 0

// subjects are the subjects that a stream has messages of, each with a number. Numbers begin with 1 and
// are given again when the last message of a subject has gone. A subject takes about 30 bytes besides its name, and 8 more where there are some with several
// messages.
type subjects struct {
	pages   [][]subjectEntry // of entriesPage entries each, the last one may be shorter
	firsts  [][]uint64       // for each page, see first; shorter or nil while no subject needs more
	made    uint32           // numbers ever given
	free    uint32           // the first of the free ones, linked by name
	count   int
	names   names
	spelled []byte // what name has returned last
	table   table
	seed    maphash.Seed
	order   *order   // nil until somebody has asked for it
	sorting *sorting // nil unless it is being made
	named   bits     // whose names are in the log of checkpoints
}

// subjectEntry is what is known of a subject.
type subjectEntry struct {
	last  uint64 // its newest message
	count uint32 // messages
	name  uint32 // where the name is; the next free number if count is 0
}

const entriesPage = 1 << 10

func newSubjects() *subjects {
	s := &subjects{seed: maphash.MakeSeed()}
	s.table.hash = func(number uint32) uint64 { return maphash.Bytes(s.seed, s.name(number)) }
	return s
}

// entry is the entry of a number that was given.
func (s *subjects) entry(number uint32) *subjectEntry {
	number--
	return &s.pages[number/entriesPage][number%entriesPage]
}

// first is a sequence below which a subject has no message. There need not be one with this sequence.
func (s *subjects) first(number uint32) uint64 {
	if e := s.entry(number); e.count == 1 {
		return e.last
	}
	number--
	return s.firsts[number/entriesPage][number%entriesPage]
}

// setFirst sets what first is of a subject that has several messages.
func (s *subjects) setFirst(number uint32, seq uint64) {
	number--
	page, at := number/entriesPage, number%entriesPage
	if firsts := s.firsts[page]; int(at) >= len(firsts) {
		s.firsts[page] = make([]uint64, cap(s.pages[page]))
		copy(s.firsts[page], firsts)
	}
	s.firsts[page][at] = seq
}

// name is the subject of a number. It is valid until another one is asked for, looked up, taken or released.
func (s *subjects) name(number uint32) []byte {
	s.spelled = s.names.appendAt(s.spelled[:0], s.entry(number).name)
	return s.spelled
}

// find returns the number of a subject, or none.
func (s *subjects) find(name []byte) uint32 {
	return s.lookup(maphash.Bytes(s.seed, name), name)
}

func (s *subjects) lookup(hash uint64, name []byte) uint32 {
	return s.table.find(hash, func(number uint32) bool { return string(s.name(number)) == string(name) })
}

// take returns the number of a subject, a new one if there is none. The caller gives it a message at once.
func (s *subjects) take(name []byte) (number uint32, fresh bool) {
	hash := maphash.Bytes(s.seed, name)
	if number := s.lookup(hash, name); number != none {
		return number, false
	}
	number = s.free
	if number == none {
		s.extend(s.made + 1)
		number = s.made
	} else {
		s.free = s.entry(number).name
	}
	*s.entry(number) = subjectEntry{name: s.names.add(number, name, s)}
	s.table.add(hash, number)
	s.count++
	s.came(number)
	return number, true
}

// extend gives all numbers up to one an entry.
func (s *subjects) extend(last uint32) {
	for ; s.made < last; s.made++ {
		if int(s.made)/entriesPage == len(s.pages) {
			s.pages, s.firsts = append(s.pages, nil), append(s.firsts, nil)
		}
		page := &s.pages[len(s.pages)-1]
		if len(*page) == cap(*page) { // not append alone, which would make the last one larger than it gets
			*page = append(make([]subjectEntry, 0, min(max(2*len(*page), 4), entriesPage)), *page...)
		}
		*page = append(*page, subjectEntry{})
	}
}

// restore gives those numbers their names that have messages, after extend. The names are in the log of checkpoints.
func (s *subjects) restore(name func(number uint32) []byte) {
	for number := s.made; number > none; number-- {
		e := s.entry(number)
		if e.count == 0 {
			e.name, s.free = s.free, number
			continue
		}
		e.name = s.names.add(number, name(number), s)
		s.table.add(s.table.hash(number), number)
		s.named.add(number)
		s.count++
	}
}

// release forgets a subject that has no messages any more.
func (s *subjects) release(number uint32) {
	s.table.remove(s.table.hash(number), number)
	s.named.remove(number)
	s.count--
	if !s.retire(number) {
		s.reuse(number)
	}
}

// reuse makes the number of a subject that has gone free.
func (s *subjects) reuse(number uint32) {
	e := s.entry(number)
	s.names.remove(e.name, s)
	*e = subjectEntry{name: s.free}
	s.free = number
}

// each hands over the numbers of all subjects until use returns false.
func (s *subjects) each(use func(number uint32) bool) {
	for number := uint32(1); number <= s.made; number++ {
		if s.entry(number).count > 0 && !use(number) {
			return
		}
	}
}
