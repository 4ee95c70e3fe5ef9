package index

import (
	"math"
	"slices"
	"sort"
)

// rows holds one row per message, in sequence order, in blocks of up to blockRows. A block starts dense, with a row
// for every sequence. When it has lost half of its messages it is packed, and merged with its predecessor if both are
// small. A row takes 8 bytes in a dense block and 12 in a packed one.
type rows struct {
	blocks []*block // by sequence; only the last may be empty
	count  uint64   // messages
}

type block struct {
	base    uint64   // no row has a lower sequence
	offsets []uint32 // sequence of each row minus base; nil in a dense block
	columns
	live int // rows that hold a message
}

const (
	blockRows = 1 << 12
	farBack   = math.MaxUint32
)

func (b *block) seq(row int) uint64 {
	if b.offsets == nil {
		return b.base + uint64(row)
	}
	return b.base + uint64(b.offsets[row])
}

func (b *block) message(row int) Message { return Message{b.seq(row), b.subject(row), b.size(row)} }

// search returns the first row at or above seq, or len.
func (b *block) search(seq uint64) int {
	switch {
	case seq <= b.base:
		return 0
	case b.offsets == nil:
		return int(min(seq-b.base, uint64(b.len())))
	case seq-b.base > math.MaxUint32:
		return b.len()
	}
	row, _ := slices.BinarySearch(b.offsets, uint32(seq-b.base))
	return row
}

// cursor addresses a row. A removal invalidates it.
type cursor struct{ block, row int }

// search returns the first row at or above seq, whether or not it holds a message. It may lie past the end.
func (r *rows) search(seq uint64) cursor {
	at := len(r.blocks) - 1
	if at > 0 && seq < r.blocks[at].base {
		at = sort.Search(at, func(i int) bool { return r.blocks[i].base > seq }) - 1
	}
	if at < 0 {
		return cursor{}
	}
	row := r.blocks[at].search(seq)
	if row == r.blocks[at].len() && at < len(r.blocks)-1 {
		return cursor{at + 1, 0}
	}
	return cursor{at, row}
}

// find returns the row of a message.
func (r *rows) find(seq uint64) (cursor, bool) {
	c := r.search(seq)
	if c.block >= len(r.blocks) {
		return c, false
	}
	b := r.blocks[c.block]
	return c, c.row < b.len() && b.seq(c.row) == seq && b.subject(c.row) != NoSubject
}

// append adds a message above all others.
func (r *rows) append(seq uint64, v cell) {
	var b *block
	if last := len(r.blocks) - 1; last >= 0 {
		b = r.blocks[last]
	}
	if b == nil || b.offsets != nil || seq-b.base >= blockRows {
		wasFull := b != nil && b.len() >= blockRows
		if b != nil {
			r.compact(len(r.blocks) - 1)
		}
		b = &block{base: seq}
		if wasFull { // this one will fill up too, and append would over-allocate it
			b.low = make([]uint64, 0, blockRows)
		}
		r.blocks = append(r.blocks, b)
	}
	for b.base+uint64(b.len()) < seq {
		b.push(cell{})
	}
	b.push(v)
	b.live++
	r.count++
}

func (r *rows) remove(c cursor) {
	b := r.blocks[c.block]
	b.set(c.row, cell{})
	b.live--
	r.count--
	if c.block < len(r.blocks)-1 {
		r.compact(c.block)
	}
}

// compact frees or packs a block that takes no more appends, if it has lost enough messages.
func (r *rows) compact(at int) {
	switch b := r.blocks[at]; {
	case b.live == 0:
		r.blocks = slices.Delete(r.blocks, at, at+1)
	case b.live < b.len()/2:
		r.pack(at)
	}
}

// pack drops the empty rows of a block, and merges it with its predecessor if both are small.
func (r *rows) pack(at int) {
	b := r.blocks[at]
	packed := &block{base: b.base}
	if at > 0 {
		if prev := r.blocks[at-1]; prev.live+b.live <= blockRows/2 && b.seq(b.len()-1)-prev.base < math.MaxUint32 {
			packed.base = prev.base
			packed.appendLive(prev)
			r.blocks = slices.Delete(r.blocks, at-1, at)
			at--
		}
	}
	packed.appendLive(b)
	r.blocks[at] = packed
}

// appendLive copies the messages of another block into a packed one.
func (b *block) appendLive(from *block) {
	b.offsets, b.low = slices.Grow(b.offsets, from.live), slices.Grow(b.low, from.live)
	for row := range from.len() {
		if from.subject(row) != NoSubject {
			b.offsets = append(b.offsets, uint32(from.seq(row)-b.base))
			b.push(from.cell(row))
		}
	}
	b.live += from.live
}

// previous returns the highest sequence at or below seq whose subject is accepted, or 0.
func (r *rows) previous(seq uint64, accept func(SubjectID) bool) uint64 {
	if len(r.blocks) == 0 || seq < r.blocks[0].base {
		return 0
	}
	c := r.search(seq)
	for at := min(c.block, len(r.blocks)-1); at >= 0; at-- {
		b := r.blocks[at]
		row := b.len() - 1
		if at == c.block {
			row = min(row, c.row)
		}
		for ; row >= 0; row-- {
			if id := b.subject(row); id != NoSubject && b.seq(row) <= seq && accept(id) {
				return b.seq(row)
			}
		}
	}
	return 0
}
