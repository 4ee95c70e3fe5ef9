package index

import (
	"math"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/pagecache"
)

// Index holds the sequence, subject and size of every message in a stream.
type Index struct {
	subjects      *subjectTable
	subjectsAdded uint64 // counts the subjects ever added
	rows          rows
	loader        *extentLoader // its buffers are reused during a restore
	bypasses      map[SubjectID]bypass

	filters  map[string]*Filter // all that are in use, by their patterns
	resolved any                // the resolved ones, under each of their patterns; see resolvedOf
	scratch  []byte             // for matchesName
}

// New returns an empty index that keeps its pages in a cache. An index that never has pages needs none.
func New(cache *pagecache.Cache) *Index {
	return &Index{subjects: newSubjectTable(), rows: rows{paging: paging{cache: cache}}}
}

// Message is the index entry of a message.
type Message struct {
	Seq     uint64
	Subject SubjectID
	Size    Size
}

// Len returns the number of messages.
func (x *Index) Len() uint64 { return x.rows.Messages }

// Totals returns the sums over all messages.
func (x *Index) Totals() Totals { return x.rows.Totals }

// NumSubjects returns the number of subjects that have messages.
func (x *Index) NumSubjects() int { return x.subjects.live.len() }

// Steps returns the number of rows, links, subjects and filters that the index has visited so far. The difference
// between two calls is a deterministic measure of the work done in between.
func (x *Index) Steps() uint64 { return x.rows.steps }

// Add inserts a message above all others. It returns the subject's ID and its previous sequence, 0 if it had none.
func (x *Index) Add(seq uint64, subject []byte, size Size) (id SubjectID, previous uint64) {
	id, isNew := x.subjects.intern(subject)
	if isNew {
		x.subjectsAdded++
		x.updateFilters(subject, id, (*idSet).add)
	}
	return id, x.link(Message{seq, id, size})
}

// link appends a message to the rows and to its subject's chain, and returns the subject's previous sequence.
func (x *Index) link(m Message) (previous uint64) {
	e := x.subjects.entry(m.Subject)
	back := uint32(0)
	if e.count > 0 {
		previous = e.last
		back = uint32(min(m.Seq-previous, farBack))
	}
	if e.count == 1 {
		x.subjects.setFirstBound(m.Subject, previous)
	} else if e.count >= runLength {
		x.closeRun(m.Subject, e)
	}
	e.last = m.Seq
	e.count++
	x.rows.append(m.Seq, cell{m.Subject, back, m.Size})
	return previous
}

// Get returns the entry of a message.
func (x *Index) Get(seq uint64) (Message, bool) {
	c, ok := x.rows.find(seq)
	if !ok {
		return Message{}, false
	}
	return c.table.message(c.row), true
}

// Contains reports whether a message exists. It returns true if that cannot be known; see Err.
func (x *Index) Contains(seq uint64) bool {
	if seq <= x.rows.pagedTo {
		return x.rows.pagesContain(seq)
	}
	_, ok := x.rows.find(seq)
	return ok
}

// Remove deletes a message and returns its entry. Removing the last message of a subject frees the subject's ID.
func (x *Index) Remove(seq uint64) (Message, bool) {
	c, ok := x.rows.find(seq)
	if !ok {
		return Message{}, false
	}
	x.rows.steps++
	m := c.table.message(c.row)
	e, previous := x.subjects.entry(m.Subject), uint64(0)
	if e.count > 1 {
		previous = x.predecessor(c)
	}
	if x.rows.err != nil {
		return Message{}, false
	}
	if e.count > 1 {
		x.unlink(m, e, previous)
	}
	x.noteRemoval(m, previous)
	x.rows.remove(c)
	x.setCount(m.Subject, e, e.count-1)
	return m, true
}

// unlink takes a message, which follows previous, out of its subject's chain and run list. Links to a message in a page
// stay as they are; see predecessor.
func (x *Index) unlink(m Message, e *subjectEntry, previous uint64) {
	switch {
	case m.Seq == e.last:
		e.last = previous
	case previous == 0:
		x.subjects.setFirstBound(m.Subject, m.Seq+1)
	case m.Seq > x.rows.pagedTo:
		next, _ := x.rows.find(x.firstFrom(m.Subject, m.Seq+1))
		next.linkTo(previous)
	}
	if runs := x.subjects.runs(m.Subject); runs != nil {
		runs.remove(m.Seq, previous)
	}
}

// setCount lowers the number of a subject's messages, and frees what the subject no longer needs.
func (x *Index) setCount(id SubjectID, e *subjectEntry, count uint32) {
	if e.count = count; count <= runLength/2 && x.subjects.runs(id) != nil {
		x.subjects.setRuns(id, nil)
	}
	if count > 0 {
		return
	}
	if resolvedOf(x).Len() > 0 {
		x.updateFilters(x.subjects.name(id), id, (*idSet).remove)
	}
	x.subjects.release(id)
}

// RemoveBefore deletes all messages below end. Its cost follows the number of these messages or the number of subjects,
// whichever is lower. Emptying the index visits no row.
func (x *Index) RemoveBefore(end uint64) {
	r := &x.rows
	switch n := r.rank(end); {
	case r.err != nil:
	case n == x.Len():
		r.dropBlocks(len(r.blocks))
		x.subjects, x.rows = newSubjectTable(), rows{steps: r.steps, paging: r.paging}
		for _, f := range x.filters {
			f.members, f.plannedAt = idSet{}, 0
		}
	case x.cutsChains(n, end):
		defer r.unpin(r.pin())
		c := r.search(end)
		x.trimSubjects(end)
		if r.err == nil {
			r.removeBefore(c, end)
		}
	default:
		for seq := uint64(0); n > 0 && r.err == nil; n-- {
			seq = r.next(seq)
			x.Remove(seq)
		}
	}
}

// cutsChains reports whether visiting every subject is cheaper than removing the n messages below end one by one.
func (x *Index) cutsChains(n, end uint64) bool {
	return n > uint64(x.NumSubjects()*x.linksPerSubject())+x.rows.extentMessagesAt(end)
}

// trimSubjects cuts the messages below end off every subject's chain. It changes nothing if a page cannot be loaded.
func (x *Index) trimSubjects(end uint64) {
	ids := make([]SubjectID, 0, x.NumSubjects())
	counts := make([]uint32, 0, x.NumSubjects())
	for id := range x.subjects.live.from(NoSubject) {
		ids = append(ids, id)
		counts = append(counts, x.countFrom(id, end))
	}
	if x.rows.err != nil {
		return
	}
	for i, id := range ids {
		e, kept := x.subjects.entry(id), counts[i]
		if kept == e.count {
			continue
		}
		if runs := x.subjects.runs(id); runs != nil {
			runs.rebuild(e.count - kept)
		}
		if kept > 1 {
			x.subjects.setFirstBound(id, end)
		}
		x.setCount(id, e, kept)
	}
}

// Lookup returns the ID of a subject, or NoSubject if it has no messages.
func (x *Index) Lookup(subject []byte) SubjectID { return x.subjects.find(subject) }

// Name returns the subject of an ID. The result is valid until the next call of a method of the index. Filter.Matches
// leaves it intact.
func (x *Index) Name(id SubjectID) []byte { return x.subjects.name(id) }

// CountOf returns the number of messages of a subject.
func (x *Index) CountOf(id SubjectID) int64 { return int64(x.subjects.entry(id).count) }

// FirstOf returns the lowest sequence of a subject.
func (x *Index) FirstOf(id SubjectID) uint64 {
	e := x.subjects.entry(id)
	if e.count == 1 {
		return e.last
	}
	seq := x.firstFrom(id, x.subjects.firstBound(id))
	if x.rows.err == nil {
		x.subjects.setFirstBound(id, seq)
	}
	return seq
}

// NextOf returns the lowest sequence of a subject above after. The subject must have one.
func (x *Index) NextOf(id SubjectID, after uint64) uint64 {
	if first := x.FirstOf(id); first > after {
		return first
	}
	return x.firstFrom(id, after+1)
}

// IsFirst reports whether a message exists and is the oldest of its subject.
func (x *Index) IsFirst(seq uint64) bool {
	c, ok := x.rows.find(seq)
	return ok && x.predecessor(c) == 0
}

// Excess returns the number of messages that the subjects have beyond keep each, and a lower bound of their sequences.
func (x *Index) Excess(keep int64) (n, from uint64) {
	from = math.MaxUint64
	for id := range x.subjects.live.from(NoSubject) {
		if count := x.CountOf(id); count > keep {
			n += uint64(count - keep)
			from = min(from, x.subjects.firstBound(id))
		}
	}
	return n, from
}

// LastOf returns the highest sequence of a literal subject, or 0.
func (x *Index) LastOf(subject []byte) uint64 {
	if id := x.subjects.find(subject); id != NoSubject {
		return x.subjects.entry(id).last
	}
	return 0
}

// noFilters stands for a tree that has not been made yet. It stays empty.
var noFilters subject.Tree[[]*Filter]

// resolvedOf returns the tree in x.resolved. Every importer would compile the methods of a generic field again.
func resolvedOf(x *Index) *subject.Tree[[]*Filter] {
	if tree, made := x.resolved.(*subject.Tree[[]*Filter]); made {
		return tree
	}
	return &noFilters
}
