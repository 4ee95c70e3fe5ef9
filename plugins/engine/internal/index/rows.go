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
	blocks []*block        // by sequence; only the last may be without messages
	sums   fenwick[uint64] // the number of messages in each block except the last
	Totals
	lowest uint64 // no message has a lower sequence
	steps  uint64 // see Index.Steps
}

// Totals are sums over some messages.
type Totals struct {
	Messages uint64
	Bytes    uint64 // of their subjects, headers and payloads
	Headers  uint64 // number of messages that have one
}

func (t *Totals) add(size Size) {
	t.Messages++
	t.Bytes += uint64(size.Bytes())
	t.Headers += uint64(size / headerFlag)
}

func (t *Totals) subtract(size Size) {
	t.Messages--
	t.Bytes -= uint64(size.Bytes())
	t.Headers -= uint64(size / headerFlag)
}

type block struct {
	base    uint64   // no row has a lower sequence
	offsets []uint32 // sequence of each row minus base; nil in a dense block
	columns
	Totals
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
	case len(b.offsets) == 0 || seq-b.base > uint64(b.offsets[len(b.offsets)-1]):
		return b.len()
	}
	// Offsets rise by at least 1 per row, so the distance to the last one bounds the row from below.
	offset, last := uint32(seq-b.base), len(b.offsets)-1
	from := last - int(min(b.offsets[last]-offset, uint32(last)))
	if b.offsets[from] >= offset {
		return from
	}
	row, _ := slices.BinarySearch(b.offsets[from:], offset)
	return from + row
}

// cursor addresses a row. A removal invalidates it.
type cursor struct{ block, row int }

// search returns the first row at or above seq, whether or not it holds a message. It may lie past the end.
func (r *rows) search(seq uint64) cursor {
	at := len(r.blocks) - 1
	if at > 0 && seq < r.blocks[at].base {
		at = r.blockOf(seq)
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

// blockOf returns the last block that starts at or below seq, or else the first. seq must lie below the last block.
func (r *rows) blockOf(seq uint64) int {
	last := len(r.blocks) - 1
	if seq < r.blocks[1].base {
		return 0
	}
	// Unless blocks were merged or freed since, each spans blockRows sequences.
	if behind := (r.blocks[last].base - seq + blockRows - 1) / blockRows; behind <= uint64(last) {
		if guess := last - int(behind); r.blocks[guess].base <= seq && seq < r.blocks[guess+1].base {
			return guess
		}
	}
	return sort.Search(last, func(i int) bool { return r.blocks[i].base > seq }) - 1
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
	if b == nil || seq-b.base >= blockRows {
		b = r.startBlock(seq, b)
	}
	for b.base+uint64(b.len()) < seq {
		b.push(cell{})
	}
	b.push(v)
	b.add(v.size)
	r.add(v.size)
}

// startBlock appends a block after previous, which may be nil.
func (r *rows) startBlock(base uint64, previous *block) *block {
	b := &block{base: base}
	if r.blocks = append(r.blocks, b); previous == nil {
		return b
	}
	if previous.len() == blockRows { // this one will fill up too, and append would over-allocate it
		b.low = make([]uint64, 0, blockRows)
	}
	r.sums.push(previous.Messages)
	r.compact(len(r.blocks) - 2)
	return b
}

func (r *rows) remove(c cursor) {
	r.clearRow(r.blocks[c.block], c.row)
	if c.block < len(r.blocks)-1 {
		r.sums.decrement(c.block)
		r.compact(c.block)
	}
}

// clearRow empties a row that holds a message, and updates the totals but not the sums.
func (r *rows) clearRow(b *block, row int) {
	size := b.size(row)
	if b.seq(row) == r.lowest {
		r.lowest++
	}
	b.set(row, cell{})
	b.subtract(size)
	r.subtract(size)
}

// compact frees or packs a block that takes no more appends, if it has lost enough messages.
func (r *rows) compact(at int) {
	before := len(r.blocks)
	switch b := r.blocks[at]; {
	case b.Messages == 0:
		r.blocks = slices.Delete(r.blocks, at, at+1)
	case b.Messages < uint64(b.len()/2):
		r.pack(at)
	}
	if len(r.blocks) != before {
		r.rebuildSums()
	}
}

func (r *rows) rebuildSums() {
	r.sums = r.sums[:0]
	for _, b := range r.blocks[:len(r.blocks)-1] {
		r.sums.push(b.Messages)
	}
}

// pack drops the empty rows of a block, and merges it with its predecessor if both are small.
func (r *rows) pack(at int) {
	b := r.blocks[at]
	packed := &block{base: b.base}
	if at > 0 {
		prev := r.blocks[at-1]
		if prev.Messages+b.Messages <= blockRows/2 && b.seq(b.len()-1)-prev.base < math.MaxUint32 {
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
	b.offsets, b.low = slices.Grow(b.offsets, int(from.Messages)), slices.Grow(b.low, int(from.Messages))
	for row := range from.len() {
		if from.subject(row) != NoSubject {
			b.offsets = append(b.offsets, uint32(from.seq(row)-b.base))
			b.push(from.cell(row))
			b.add(from.size(row))
		}
	}
}
