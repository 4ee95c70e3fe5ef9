package index

import (
	"math"
	"slices"
	"sort"

	"github.com/trellismq/trellis/internal/base/pagecache"
)

// rows holds one row per message, in sequence order, in blocks. The oldest blocks may be pages, whose rows are loaded
// on demand; see pages.go. The others have up to blockRows rows. Such a block starts dense, with a row for every
// sequence. When it has lost half of its messages it is packed, and merged with its predecessor if both are small. A
// row takes 8 bytes in a dense table and 12 in a packed one.
type rows struct {
	blocks []*block        // by sequence; only the last may be without messages
	sums   fenwick[uint64] // the number of messages in each block except the last
	Totals
	lowest uint64 // no message has a lower sequence
	steps  uint64 // see Index.Steps
	paging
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

func (t *Totals) addAll(other Totals) {
	t.Messages += other.Messages
	t.Bytes += other.Bytes
	t.Headers += other.Headers
}

func (t *Totals) subtractAll(other Totals) {
	t.Messages -= other.Messages
	t.Bytes -= other.Bytes
	t.Headers -= other.Headers
}

type block struct {
	base uint64 // no row has a lower sequence
	Totals
	resident *table // nil in a page, unless that is pinned

	// Only in a page:
	extent *Extent
	cached pagecache.Slot[table]
	number uint32 // position in the extent
	span   uint32 // its number of rows if it was written without a gap, or else 0
	pins   uint32 // see Pins
}

// table holds the rows of a block.
type table struct {
	base    uint64
	offsets []uint32 // sequence of each row minus base; nil in a dense table
	columns
}

const (
	blockRows = 1 << 12

	// Two values of cell.back that are no exact distance:
	farBack     = math.MaxUint32 // at least this much
	unknownBack = farBack - 1    // anything
)

func newBlock(base uint64) *block { return &block{base: base, resident: &table{base: base}} }

func (t *table) seq(row int) uint64 {
	if t.offsets == nil {
		return t.base + uint64(row)
	}
	return t.base + uint64(t.offsets[row])
}

func (t *table) message(row int) Message { return Message{t.seq(row), t.subject(row), t.size(row)} }

// search returns the first row at or above seq, or len.
func (t *table) search(seq uint64) int {
	switch {
	case seq <= t.base:
		return 0
	case t.offsets == nil:
		return int(min(seq-t.base, uint64(t.len())))
	case len(t.offsets) == 0 || seq-t.base > uint64(t.offsets[len(t.offsets)-1]):
		return t.len()
	}
	// Offsets rise by at least 1 per row, so the distance to the last one bounds the row from below.
	offset, last := uint32(seq-t.base), len(t.offsets)-1
	from := last - int(min(t.offsets[last]-offset, uint32(last)))
	if t.offsets[from] >= offset {
		return from
	}
	row, _ := slices.BinarySearch(t.offsets[from:], offset)
	return from + row
}

// cursor addresses a row, or the end of a block. A removal invalidates it.
type cursor struct {
	block, row int
	table      *table // nil past the last block, or if the block could not be loaded
}

// at reports whether the cursor is at the row of a sequence, whether or not that holds a message.
func (c cursor) at(seq uint64) bool {
	return c.table != nil && c.row < c.table.len() && c.table.seq(c.row) == seq
}

// start returns the first row of a block.
func (r *rows) start(at int) cursor {
	if at < 0 || at >= len(r.blocks) {
		return cursor{block: at}
	}
	if t := r.blocks[at].resident; t != nil {
		return cursor{at, 0, t}
	}
	return cursor{at, 0, r.pageTable(r.blocks[at])}
}

// search returns the first row at or above seq in the block that locate returns, or the end of that block.
func (r *rows) search(seq uint64) cursor {
	at := r.locate(seq)
	if at < 0 {
		return cursor{block: at}
	}
	t := r.blocks[at].resident
	if t == nil {
		t = r.pageTable(r.blocks[at])
	}
	if t == nil {
		return cursor{block: at}
	}
	return cursor{at, t.search(seq), t}
}

// locate returns the last block that starts at or below seq, or else the first. It returns -1 if there are none.
func (r *rows) locate(seq uint64) int {
	last := len(r.blocks) - 1
	if last > 0 && seq < r.blocks[last].base {
		return r.blockOf(seq)
	}
	return last
}

// blockOf is locate for a sequence below the last block.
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
	return c, c.at(seq) && c.table.subject(c.row) != NoSubject
}

// append adds a message above all others.
func (r *rows) append(seq uint64, v cell) {
	var b *block
	if last := len(r.blocks) - 1; last >= 0 {
		b = r.blocks[last]
	}
	if b == nil || seq-b.base >= blockRows || b.extent != nil {
		b = r.startBlock(seq, b)
	}
	t := b.resident
	for t.base+uint64(t.len()) < seq {
		t.push(cell{})
	}
	t.push(v)
	b.add(v.size)
	r.add(v.size)
}

// startBlock appends a block after previous, which may be nil.
func (r *rows) startBlock(base uint64, previous *block) *block {
	b := newBlock(base)
	if previous != nil && previous.extent == nil && previous.resident.len() == blockRows {
		b.resident.low = make([]uint64, 0, blockRows) // this one will fill up too, and append would over-allocate it
	}
	r.push(b)
	return b
}

// push appends a block.
func (r *rows) push(b *block) {
	r.blocks = append(r.blocks, b)
	if previous := len(r.blocks) - 2; previous >= 0 {
		r.sums.push(r.blocks[previous].Messages)
		r.compact(previous)
	}
}

func (r *rows) remove(c cursor) {
	r.clearRow(c)
	if c.block < len(r.blocks)-1 {
		r.sums.decrement(c.block)
		r.compact(c.block)
	}
}

// clearRow empties a row that holds a message, and updates the totals but not the sums.
func (r *rows) clearRow(c cursor) {
	b := r.blocks[c.block]
	seq, size := c.table.seq(c.row), c.table.size(c.row)
	if seq == r.lowest {
		r.lowest++
	}
	if b.extent == nil {
		c.table.set(c.row, cell{})
	} else {
		r.clearPagedRow(b, c)
	}
	b.subtract(size)
	r.subtract(size)
}

// compact frees or packs a block that takes no more appends, if it has lost enough messages.
func (r *rows) compact(at int) {
	before := len(r.blocks)
	switch b := r.blocks[at]; {
	case b.Messages == 0:
		r.discard(b, at == 0)
		r.blocks = slices.Delete(r.blocks, at, at+1)
	case b.extent == nil && b.Messages < uint64(b.resident.len()/2):
		r.pack(at)
	}
	if len(r.blocks) != before {
		r.rebuildSums()
	}
}

func (r *rows) rebuildSums() {
	r.sums = r.sums[:0]
	for _, b := range r.blocks[:max(len(r.blocks)-1, 0)] {
		r.sums.push(b.Messages)
	}
}

// pack drops the empty rows of a block, and merges it with its predecessor if both are small.
func (r *rows) pack(at int) {
	b := r.blocks[at]
	packed := newBlock(b.base)
	if at > 0 && r.blocks[at-1].extent == nil {
		prev := r.blocks[at-1]
		if prev.Messages+b.Messages <= blockRows/2 && b.resident.seq(b.resident.len()-1)-prev.base < math.MaxUint32 {
			packed = newBlock(prev.base)
			packed.appendLive(prev)
			r.blocks = slices.Delete(r.blocks, at-1, at)
			at--
		}
	}
	packed.appendLive(b)
	r.blocks[at] = packed
}

// appendLive copies the messages of another block into a packed one.
func (b *block) appendLive(other *block) {
	t, from := b.resident, other.resident
	t.offsets, t.low = slices.Grow(t.offsets, int(other.Messages)), slices.Grow(t.low, int(other.Messages))
	for row := range from.len() {
		if from.subject(row) != NoSubject {
			t.offsets = append(t.offsets, uint32(from.seq(row)-t.base))
			t.push(from.cell(row))
			b.add(from.size(row))
		}
	}
}

// blockFrom returns a block with the rows of a table from one on, which must exist.
func blockFrom(from *table, first int) *block {
	b := newBlock(from.seq(first))
	t := b.resident
	t.low = make([]uint64, 0, from.len()-first)
	for row := first; row < from.len(); row++ {
		t.push(from.cell(row))
		if from.offsets != nil {
			t.offsets = append(t.offsets, uint32(from.seq(row)-t.base))
		}
		if from.subject(row) != NoSubject {
			b.add(from.size(row))
		}
	}
	return b
}
