package index

import (
	"hash/maphash"

	"github.com/trellismq/trellis/plugins/engine/internal/hashtable"
)

// SubjectID numbers a subject while it has messages. IDs start at 1, and are reused.
type SubjectID uint32

// NoSubject is the ID of no subject.
const NoSubject SubjectID = 0

// subjectTable maps the subjects that have messages to IDs and back. A subject takes about 25 bytes besides its name,
// and 8 more if one near it has had several messages.
type subjectTable struct {
	pages   [][]subjectEntry // pageSubjects entries each; the last may be shorter
	firsts  [][]uint64       // per page, see firstBound; nil until a subject of the page has two messages
	maxID   SubjectID        // highest ID ever allocated
	free    SubjectID        // head of the free list
	count   int
	names   nameArena
	scratch []byte // the result of the last call of name
	byName  hashtable.Table
	seed    maphash.Seed
	order   *order   // nil until a query needs it
	sorting *sorting // non-nil while order is being built
	saved   bitset   // see Index.NameSaved
}

type subjectEntry struct {
	last  uint64 // sequence of the subject's newest message
	count uint32 // number of its messages
	name  uint32 // address of its name; in a free entry, the next free ID
}

const pageSubjects = 1 << 10

func newSubjectTable() *subjectTable {
	s := &subjectTable{seed: maphash.MakeSeed()}
	s.byName.Hash = func(id uint32) uint64 { return maphash.Bytes(s.seed, s.name(SubjectID(id))) }
	return s
}

func (s *subjectTable) entry(id SubjectID) *subjectEntry {
	id--
	return &s.pages[id/pageSubjects][id%pageSubjects]
}

// firstBound returns a lower bound of the sequence of the subject's oldest message.
func (s *subjectTable) firstBound(id SubjectID) uint64 {
	if e := s.entry(id); e.count == 1 {
		return e.last
	}
	id--
	return s.firsts[id/pageSubjects][id%pageSubjects]
}

func (s *subjectTable) setFirstBound(id SubjectID, seq uint64) {
	id--
	page, at := id/pageSubjects, id%pageSubjects
	if firsts := s.firsts[page]; int(at) >= len(firsts) {
		s.firsts[page] = make([]uint64, cap(s.pages[page]))
		copy(s.firsts[page], firsts)
	}
	s.firsts[page][at] = seq
}

// name returns the subject of an ID. The result is valid until the next call of any method.
func (s *subjectTable) name(id SubjectID) []byte {
	s.scratch = s.names.appendAt(s.scratch[:0], s.entry(id).name)
	return s.scratch
}

// find returns the ID of a subject, or NoSubject.
func (s *subjectTable) find(name []byte) SubjectID {
	return s.findHashed(maphash.Bytes(s.seed, name), name)
}

func (s *subjectTable) findHashed(hash uint64, name []byte) SubjectID {
	return SubjectID(s.byName.Find(hash, func(id uint32) bool { return string(s.name(SubjectID(id))) == string(name) }))
}

// intern returns the ID of a subject, and allocates one if needed. The caller must add a message for it at once.
func (s *subjectTable) intern(name []byte) (id SubjectID, isNew bool) {
	hash := maphash.Bytes(s.seed, name)
	if id := s.findHashed(hash, name); id != NoSubject {
		return id, false
	}
	if id = s.free; id != NoSubject {
		s.free = SubjectID(s.entry(id).name)
	} else {
		s.extend(s.maxID + 1)
		id = s.maxID
	}
	*s.entry(id) = subjectEntry{name: s.names.add(id, name, s)}
	s.byName.Add(hash, uint32(id))
	s.count++
	s.noteAdded(id)
	return id, true
}

// extend allocates entries for the IDs up to maxID.
func (s *subjectTable) extend(maxID SubjectID) {
	for ; s.maxID < maxID; s.maxID++ {
		if int(s.maxID)/pageSubjects == len(s.pages) {
			s.pages, s.firsts = append(s.pages, nil), append(s.firsts, nil)
		}
		page := &s.pages[len(s.pages)-1]
		if len(*page) == cap(*page) { // append alone would over-allocate a full page
			*page = append(make([]subjectEntry, 0, min(max(2*len(*page), 4), pageSubjects)), *page...)
		}
		*page = append(*page, subjectEntry{})
	}
}

// restoreNames names the IDs that have messages, and frees the others.
func (s *subjectTable) restoreNames(name func(SubjectID) []byte) {
	for id := s.maxID; id > NoSubject; id-- {
		e := s.entry(id)
		if e.count == 0 {
			e.name, s.free = uint32(s.free), id
			continue
		}
		e.name = s.names.add(id, name(id), s)
		s.byName.Add(s.byName.Hash(uint32(id)), uint32(id))
		s.saved.add(id)
		s.count++
	}
}

// release removes a subject that has no messages left.
func (s *subjectTable) release(id SubjectID) {
	s.byName.Remove(s.byName.Hash(uint32(id)), uint32(id))
	s.saved.remove(id)
	s.count--
	if !s.retire(id) {
		s.recycle(id)
	}
}

// recycle frees the name and the ID of a released subject.
func (s *subjectTable) recycle(id SubjectID) {
	e := s.entry(id)
	s.names.remove(e.name, s)
	*e = subjectEntry{name: uint32(s.free)}
	s.free = id
}

// all yields the IDs of all subjects.
func (s *subjectTable) all(yield func(SubjectID) bool) {
	for id := SubjectID(1); id <= s.maxID; id++ {
		if s.entry(id).count > 0 && !yield(id) {
			return
		}
	}
}
