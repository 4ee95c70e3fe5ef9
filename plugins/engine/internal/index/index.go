package index

import (
	"iter"
	"slices"
	"sync"
)

// Index holds the sequence, subject and size of every message in a stream.
type Index struct {
	// Background, if set, runs a long task on another goroutine, and passes it the lock that guards the index.
	Background func(task func(sync.Locker))

	subjects *subjectTable
	rows     rows
	filters  map[*Filter]struct{} // updated when subjects come and go
}

// New returns an empty index.
func New() *Index { return &Index{subjects: newSubjectTable(), filters: make(map[*Filter]struct{})} }

// Message is the index entry of a message.
type Message struct {
	Seq     uint64
	Subject SubjectID
	Size    Size
}

// Len returns the number of messages.
func (x *Index) Len() uint64 { return x.rows.count }

// NumSubjects returns the number of subjects that have messages.
func (x *Index) NumSubjects() int { return x.subjects.count }

// Add inserts a message above all others. It returns the subject's ID and its previous sequence, 0 if it had none.
func (x *Index) Add(seq uint64, subject []byte, size Size) (id SubjectID, previous uint64) {
	id, isNew := x.subjects.intern(subject)
	if isNew {
		for f := range x.filters {
			f.consider(id, subject)
		}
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
	return x.rows.blocks[c.block].message(c.row), true
}

// Contains reports whether a message exists.
func (x *Index) Contains(seq uint64) bool {
	_, ok := x.rows.find(seq)
	return ok
}

// Remove deletes a message and returns its entry. Removing the last message of a subject frees the subject's ID.
func (x *Index) Remove(seq uint64) (Message, bool) {
	c, ok := x.rows.find(seq)
	if !ok {
		return Message{}, false
	}
	m := x.rows.blocks[c.block].message(c.row)
	e := x.subjects.entry(m.Subject)
	if e.count > 1 {
		switch previous := x.predecessor(c); {
		case seq == e.last:
			e.last = previous
		case previous == 0:
			x.subjects.setFirstBound(m.Subject, seq+1)
		default:
			next, _ := x.rows.find(x.firstFrom(m.Subject, seq+1))
			b := x.rows.blocks[next.block]
			b.setBack(next.row, uint32(min(b.seq(next.row)-previous, farBack)))
		}
	}
	x.rows.remove(c)
	if e.count--; e.count == 0 {
		for f := range x.filters {
			f.remove(m.Subject)
		}
		x.subjects.release(m.Subject)
	}
	return m, true
}

// predecessor returns the previous sequence of the same subject as the message at c, or 0.
func (x *Index) predecessor(c cursor) uint64 {
	b := x.rows.blocks[c.block]
	seq, id, back := b.seq(c.row), b.subject(c.row), uint64(b.back(c.row))
	if back == farBack {
		return x.rows.previous(seq-farBack, func(other SubjectID) bool { return other == id })
	}
	if back == 0 || seq-back < x.subjects.firstBound(id) {
		return 0
	}
	return seq - back
}

// rowsPerLink is how many rows can be scanned in the time that following one link takes.
const rowsPerLink = 16

// firstFrom returns the subject's lowest sequence at or above from; there must be one. It scans the rows forward and
// walks the chain backward in turns: the first ends soon for a frequent subject, the second for a rare one.
func (x *Index) firstFrom(id SubjectID, from uint64) uint64 {
	found := x.subjects.entry(id).last
	link, _ := x.rows.find(found)
	for scan := x.rows.search(from); ; {
		b := x.rows.blocks[scan.block]
		for range rowsPerLink {
			if scan.row >= b.len() {
				if scan = (cursor{scan.block + 1, 0}); scan.block == len(x.rows.blocks) {
					return found
				}
				b = x.rows.blocks[scan.block]
				continue
			}
			if b.subject(scan.row) == id {
				return b.seq(scan.row)
			}
			scan.row++
		}
		previous := x.predecessor(link)
		if previous < from {
			return found
		}
		found = previous
		link, _ = x.rows.find(previous)
	}
}

// Lookup returns the ID of a subject, or NoSubject if it has no messages.
func (x *Index) Lookup(subject []byte) SubjectID { return x.subjects.find(subject) }

// Name returns the subject of an ID. The result is valid until the next call of Name, Lookup or a mutating method.
func (x *Index) Name(id SubjectID) []byte { return x.subjects.name(id) }

// CountOf returns the number of messages of a subject.
func (x *Index) CountOf(id SubjectID) int64 { return int64(x.subjects.entry(id).count) }

// FirstOf returns the lowest sequence of a subject.
func (x *Index) FirstOf(id SubjectID) uint64 {
	seq := x.firstFrom(id, x.subjects.firstBound(id))
	if x.subjects.entry(id).count > 1 {
		x.subjects.setFirstBound(id, seq)
	}
	return seq
}

// LastOf returns the highest sequence of a literal subject, or 0.
func (x *Index) LastOf(subject []byte) uint64 {
	if id := x.subjects.find(subject); id != NoSubject {
		return x.subjects.entry(id).last
	}
	return 0
}

// Next returns the lowest sequence at or above from that matches a filter, or 0.
func (x *Index) Next(from uint64, f *Filter) uint64 {
	if f == nil || f.count > 0 {
		for m := range x.Messages(from, f) {
			return m.Seq
		}
	}
	return 0
}

// fewSubjects is the filter size up to which asking each subject for its last message beats scanning the rows.
const fewSubjects = 1 << 10

// Previous returns the highest sequence at or below upTo that matches a filter, or 0.
func (x *Index) Previous(upTo uint64, f *Filter) uint64 {
	if f != nil && f.count <= fewSubjects {
		last := uint64(0)
		for id := range x.Subjects(0, f) {
			last = max(last, x.subjects.entry(id).last)
		}
		if last <= upTo {
			return last
		}
	}
	return x.rows.previous(upTo, f.Matches)
}

// Messages yields the messages at or above from that match a filter, in order. The loop must not modify the index.
func (x *Index) Messages(from uint64, f *Filter) iter.Seq[Message] {
	return func(yield func(Message) bool) {
		for c := x.rows.search(from); c.block < len(x.rows.blocks); c = (cursor{c.block + 1, 0}) {
			b := x.rows.blocks[c.block]
			for row := c.row; row < b.len(); row++ {
				if !f.Matches(b.subject(row)) {
					row = b.seek(row+1, f) - 1
				} else if !yield(b.message(row)) {
					return
				}
			}
		}
	}
}

// Count returns the number of messages at or above from that match a filter.
func (x *Index) Count(from uint64, f *Filter) (n uint64) {
	for range x.Messages(from, f) {
		n++
	}
	return n
}

// LastPerSubject returns, in order, the highest sequence at or below upTo of each subject in a filter.
func (x *Index) LastPerSubject(upTo uint64, f *Filter) (seqs []uint64) {
	for id := range x.Subjects(0, f) {
		seq := x.subjects.entry(id).last
		for seq > upTo {
			c, _ := x.rows.find(seq)
			seq = x.predecessor(c)
		}
		if seq != 0 {
			seqs = append(seqs, seq)
		}
	}
	slices.Sort(seqs)
	return seqs
}
