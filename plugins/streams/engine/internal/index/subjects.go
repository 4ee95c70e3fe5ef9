package index

import (
	"encoding/binary"
	"hash/maphash"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/hashtable"
)

// SubjectID numbers a subject while it has messages. IDs start at 1, and are reused.
type SubjectID uint32

// NoSubject is the ID of no subject.
const NoSubject SubjectID = 0

// subjectTable maps the subjects that have messages to IDs and back. A subject takes about 26 bytes besides its name
// and its terms, and 8 more if one in its page has had several messages.
type subjectTable struct {
	pages     []subjectPage
	live      idSet     // the IDs in use
	maxID     SubjectID // highest ID ever allocated
	free      SubjectID // head of the free list
	byName    hashtable.Table
	terms     *termIndex // nil while maxID is at most maxUnindexed
	seed      maphash.Seed
	nameBytes int    // total length of the names
	saved     bitset // see Index.NameSaved
	numSaved  int
	scratch   []byte // holds the result of name
}

const (
	pageSubjects = 1 << 10
	// maxUnindexed is the number of subjects up to which a wildcard query checks them all. It spares small streams the
	// memory and the upkeep of a term index.
	maxUnindexed = 256
)

// subjectPage holds the subjects of pageSubjects consecutive IDs.
type subjectPage struct {
	entries []subjectEntry
	firsts  []uint64   // see firstBound; nil until a subject of the page has two messages
	runs    []*runList // nil until a subject of the page needs a run list

	// Subjects tend to share a prefix. So text has, for each name, the length of the prefix that it shares with stem
	// and the length of the rest, as varints, and then the rest.
	text    []byte
	stem    []byte
	garbage int // bytes of text that belong to released subjects
}

type subjectEntry struct {
	last  uint64 // sequence of the subject's newest message
	count uint32 // number of its messages
	name  uint32 // offset of its name in the page's text; in a free entry, the next free ID
}

func newSubjectTable() *subjectTable {
	s := &subjectTable{seed: maphash.MakeSeed()}
	s.byName.Hash = func(id uint32) uint64 { return s.hash(s.name(SubjectID(id))) }
	return s
}

func (s *subjectTable) hash(b []byte) uint64 { return maphash.Bytes(s.seed, b) }

// locate returns the page of an ID and its position there.
func (s *subjectTable) locate(id SubjectID) (*subjectPage, int) {
	id--
	return &s.pages[id/pageSubjects], int(id % pageSubjects)
}

func (s *subjectTable) entry(id SubjectID) *subjectEntry {
	p, i := s.locate(id)
	return &p.entries[i]
}

// firstBound returns a lower bound of the sequence of the subject's oldest message.
func (s *subjectTable) firstBound(id SubjectID) uint64 {
	p, i := s.locate(id)
	if e := &p.entries[i]; e.count == 1 {
		return e.last
	}
	return p.firsts[i]
}

func (s *subjectTable) setFirstBound(id SubjectID, seq uint64) {
	p, i := s.locate(id)
	if i >= len(p.firsts) {
		p.firsts = resized(p.firsts, cap(p.entries))
	}
	p.firsts[i] = seq
}

// runs returns the subject's run list, or nil.
func (s *subjectTable) runs(id SubjectID) *runList {
	if p, i := s.locate(id); i < len(p.runs) {
		return p.runs[i]
	}
	return nil
}

func (s *subjectTable) setRuns(id SubjectID, runs *runList) {
	p, i := s.locate(id)
	if i >= len(p.runs) {
		p.runs = resized(p.runs, cap(p.entries))
	}
	p.runs[i] = runs
}

// resized returns a copy of s with exactly n elements. Unlike append, it does not over-allocate.
func resized[T any](s []T, n int) []T {
	larger := make([]T, n)
	copy(larger, s)
	return larger
}

// name returns the subject of an ID. The result is valid until the next call of name, find, intern or release.
func (s *subjectTable) name(id SubjectID) []byte {
	s.scratch = s.appendName(s.scratch[:0], id)
	return s.scratch
}

func (s *subjectTable) appendName(dst []byte, id SubjectID) []byte {
	p, i := s.locate(id)
	prefix, suffix, _ := p.decode(p.entries[i].name)
	return append(append(dst, prefix...), suffix...)
}

// decode returns the name at an offset of the text in two parts, and its encoded size.
func (p *subjectPage) decode(offset uint32) (prefix, suffix []byte, size int) {
	text := p.text[offset:]
	shared, n := binary.Uvarint(text)
	length, m := binary.Uvarint(text[n:])
	size = n + m + int(length)
	return p.stem[:shared], text[n+m : size], size
}

// encode appends a name to the text and returns its offset. The first name becomes the stem.
func (p *subjectPage) encode(name []byte) uint32 {
	offset := len(p.text)
	if offset == 0 {
		p.stem = append(p.stem[:0], name...)
	}
	shared := 0
	for shared < min(len(name), len(p.stem)) && name[shared] == p.stem[shared] {
		shared++
	}
	p.text = binary.AppendUvarint(binary.AppendUvarint(p.text, uint64(shared)), uint64(len(name)-shared))
	p.text = append(p.text, name[shared:]...)
	return uint32(offset)
}

// minGarbage is the least garbage, in bytes, that makes a page rewrite its text.
const minGarbage = 512

// compact rewrites the text if more than half of it is garbage.
func (p *subjectPage) compact() {
	if p.garbage < minGarbage || p.garbage <= len(p.text)/2 {
		return
	}
	old := *p
	p.text, p.stem, p.garbage = make([]byte, 0, len(old.text)-old.garbage), nil, 0
	var name []byte
	for i := range p.entries {
		if e := &p.entries[i]; e.count > 0 {
			prefix, suffix, _ := old.decode(e.name)
			name = append(append(name[:0], prefix...), suffix...)
			e.name = p.encode(name)
		}
	}
}

// find returns the ID of a subject, or NoSubject.
func (s *subjectTable) find(name []byte) SubjectID { return s.findHashed(s.hash(name), name) }

// peek is find for a caller that must leave the result of name intact.
func (s *subjectTable) peek(name []byte) SubjectID {
	scratch := s.scratch
	s.scratch = nil
	id := s.find(name)
	s.scratch = scratch
	return id
}

func (s *subjectTable) findHashed(hash uint64, name []byte) SubjectID {
	return SubjectID(s.byName.Find(hash, func(id uint32) bool { return string(s.name(SubjectID(id))) == string(name) }))
}

// intern returns the ID of a subject, and allocates one if needed. The caller must add a message for it at once.
func (s *subjectTable) intern(name []byte) (id SubjectID, isNew bool) {
	hash := s.hash(name)
	if id := s.findHashed(hash, name); id != NoSubject {
		return id, false
	}
	if id = s.free; id != NoSubject {
		s.free = SubjectID(s.entry(id).name)
	} else {
		s.extend(s.maxID + 1)
		id = s.maxID
	}
	s.register(id, hash, name)
	return id, true
}

// register gives an ID its name.
func (s *subjectTable) register(id SubjectID, hash uint64, name []byte) {
	p, i := s.locate(id)
	fresh := p.garbage == 0
	if p.entries[i].name = p.encode(name); i == pageSubjects-1 && fresh {
		p.text = slices.Clone(p.text) // the page is complete, so drop the spare capacity
	}
	s.nameBytes += len(name)
	s.live.add(id)
	s.byName.Add(hash, uint32(id))
	if s.terms != nil {
		s.terms.add(id, name)
	}
}

// extend allocates entries for the IDs up to maxID.
func (s *subjectTable) extend(maxID SubjectID) {
	for ; s.maxID < maxID; s.maxID++ {
		if n := len(s.pages); n == 0 {
			s.pages = append(s.pages, subjectPage{})
		} else if last := &s.pages[n-1]; len(last.entries) == pageSubjects { // the next page will be similar
			entries, text := make([]subjectEntry, 0, pageSubjects), make([]byte, 0, len(last.text)*9/8)
			s.pages = append(s.pages, subjectPage{entries: entries, text: text})
		}
		p := &s.pages[len(s.pages)-1]
		if n := len(p.entries); n == cap(p.entries) {
			p.entries = resized(p.entries, max(2*n, 4))[:n]
		}
		p.entries = append(p.entries, subjectEntry{})
	}
	if s.terms == nil && s.maxID > maxUnindexed {
		s.terms = newTermIndex(s)
	}
}

// restoreNames names the IDs that have messages, and frees the others.
func (s *subjectTable) restoreNames(nameOf func(SubjectID) []byte) {
	count := 0
	for id := s.maxID; id > NoSubject; id-- {
		if e := s.entry(id); e.count > 0 {
			count++
		} else {
			e.name, s.free = uint32(s.free), id
		}
	}
	if s.byName.Reserve(count); s.terms != nil {
		s.terms.bulkLoad = count
	}
	for id := SubjectID(1); id <= s.maxID; id++ {
		if s.entry(id).count > 0 {
			name := nameOf(id)
			s.register(id, s.hash(name), name)
			s.saved.add(id)
			s.numSaved++
		}
	}
}

// release frees the ID and the name of a subject that has no messages left.
func (s *subjectTable) release(id SubjectID) {
	name := s.name(id)
	s.byName.Remove(s.hash(name), uint32(id))
	if s.terms != nil {
		s.terms.remove(id, name)
	}
	s.nameBytes -= len(name)
	s.live.remove(id)
	if s.saved.has(id) {
		s.saved.remove(id)
		s.numSaved--
	}
	p, i := s.locate(id)
	_, _, size := p.decode(p.entries[i].name)
	p.garbage += size
	p.entries[i], s.free = subjectEntry{name: uint32(s.free)}, id
	p.compact()
}
