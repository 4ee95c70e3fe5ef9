package engine

import (
	"iter"
	"sync"
)

// index is what a stream has in memory of all its messages.
type index struct {
	subjects *subjects
	rows     rows
	filters  map[*filter]struct{}    // that are told of new subjects
	aside    func(func(sync.Locker)) // does what takes long without the lock; nil: nothing does
}

func newIndex() *index { return &index{subjects: newSubjects(), filters: make(map[*filter]struct{})} }

// message is a message as the index knows it.
type message struct {
	seq     uint64
	subject uint32
	size    uint32 // as in cell
}

// add notes a message behind all others.
func (x *index) add(seq uint64, subject []byte, size uint32) (number uint32, previous uint64) {
	number, fresh := x.subjects.take(subject)
	if fresh {
		for f := range x.filters {
			f.learn(number, subject)
		}
	}
	return number, x.enter(seq, number, size)
}

// enter is add for a subject that has a number.
func (x *index) enter(seq uint64, number, size uint32) (previous uint64) {
	e := x.subjects.entry(number)
	back := uint32(0)
	if e.count > 0 {
		previous = e.last
		back = uint32(min(seq-previous, far))
	}
	if e.count == 1 {
		x.subjects.setFirst(number, previous)
	}
	e.last = seq
	e.count++
	x.rows.append(seq, cell{number, back, size})
	return previous
}

// get finds a message.
func (x *index) get(seq uint64) (message, bool) {
	p, ok := x.rows.find(seq)
	if !ok {
		return message{}, false
	}
	b := x.rows.blocks[p.block]
	return message{seq, b.subject(p.row), b.size(p.row)}, true
}

// remove takes a message out. If it was the last of its subject, the number of that is free.
func (x *index) remove(seq uint64) (message, bool) {
	p, ok := x.rows.find(seq)
	if !ok {
		return message{}, false
	}
	b := x.rows.blocks[p.block]
	m := message{seq, b.subject(p.row), b.size(p.row)}
	e := x.subjects.entry(m.subject)
	if e.count > 1 {
		before := x.before(p)
		switch {
		case seq == e.last:
			e.last = before
		case before == 0:
			x.subjects.setFirst(m.subject, seq+1)
		default:
			x.link(x.after(m), before)
		}
	}
	x.rows.remove(p)
	if e.count--; e.count == 0 {
		for f := range x.filters {
			f.forget(m.subject)
		}
		x.subjects.release(m.subject)
	}
	return m, true
}

// before is the message before one of the same subject, or 0.
func (x *index) before(p place) uint64 {
	b := x.rows.blocks[p.block]
	seq, subject, back := b.seq(p.row), b.subject(p.row), uint64(b.back(p.row))
	if back == far {
		return x.rows.previous(seq-far, func(other uint32) bool { return other == subject })
	}
	if back == 0 || seq-back < x.subjects.first(subject) {
		return 0
	}
	return seq - back
}

// link says which message is before another one of the same subject.
func (x *index) link(seq, before uint64) {
	p, _ := x.rows.find(seq)
	x.rows.blocks[p.block].link(p.row, uint32(min(seq-before, far)))
}

// stride is how many rows are looked at for each step back from the newest message.
const stride = 16

// after is the message behind one of the same subject, which is not its newest.
func (x *index) after(m message) uint64 { return x.oldest(m.subject, m.seq+1) }

// oldest is the first message of a subject from a sequence on, if there is one. It is looked for from both ends at once: subjects with many
// messages have one soon, and those with few are soon gone through.
func (x *index) oldest(subject uint32, from uint64) uint64 {
	e := x.subjects.entry(subject)
	newest, _ := x.rows.find(e.last)
	found := e.last
	for at := x.rows.from(from); ; {
		b := x.rows.blocks[at.block]
		for range stride {
			if at.row >= b.len() {
				at = place{at.block + 1, 0}
				if at.block == len(x.rows.blocks) {
					return found
				}
				b = x.rows.blocks[at.block]
				continue
			}
			if b.subject(at.row) == subject {
				return b.seq(at.row)
			}
			at.row++
		}
		before := x.before(newest)
		if before < from {
			return found
		}
		found = before
		newest, _ = x.rows.find(before)
	}
}

// first is the oldest message of a subject.
func (x *index) first(subject uint32) uint64 {
	seq := x.oldest(subject, x.subjects.first(subject))
	if x.subjects.entry(subject).count > 1 {
		x.subjects.setFirst(subject, seq)
	}
	return seq
}

// next is the first message with the sequence or a higher one that a filter wants, or 0.
func (x *index) next(seq uint64, f *filter) uint64 {
	if f != nil && f.count == 0 {
		return 0
	}
	return x.rows.next(seq, f)
}

// previous is the last message with the sequence or a lower one that a filter wants, or 0.
func (x *index) previous(seq uint64, f *filter) uint64 {
	if f != nil && f.count <= fewSubjects {
		if last := x.newest(f); last <= seq {
			return last
		}
	}
	return x.rows.previous(seq, f.wants)
}

// lastOf is the last message with a subject, or 0.
func (x *index) lastOf(name []byte) uint64 {
	if number := x.subjects.find(name); number != none {
		return x.subjects.entry(number).last
	}
	return 0
}

// fewSubjects are so many that it is quicker to ask each for its newest message than to look at messages.
const fewSubjects = 1 << 10

// newest is the last message that a filter wants, or 0.
func (x *index) newest(f *filter) (last uint64) {
	x.each(f, func(number uint32) { last = max(last, x.subjects.entry(number).last) })
	return last
}

// messages are all from a sequence on that a filter wants.
func (x *index) messages(seq uint64, f *filter) iter.Seq[message] {
	return func(yield func(message) bool) {
		for p := x.rows.from(seq); p.block < len(x.rows.blocks); p = (place{p.block + 1, 0}) {
			b := x.rows.blocks[p.block]
			for row := p.row; row < b.len(); row++ {
				if subject := b.subject(row); !f.wants(subject) {
					row = b.seek(row+1, f) - 1
				} else if !yield(message{b.seq(row), subject, b.size(row)}) {
					return
				}
			}
		}
	}
}

// matching counts the messages from a sequence on that a filter wants.
func (x *index) matching(seq uint64, f *filter) uint64 {
	n := uint64(0)
	for range x.messages(seq, f) {
		n++
	}
	return n
}
