package engine

import (
	"math"
	"slices"
	"sort"
)

// rows are the messages of a stream by sequence: of each the number of its subject, how far before it the one before of the
// same subject is, and its size; mostly 8 bytes in all (see columns), and 4 more where many around it have been removed.
//
// They lie in blocks of up to blockRows. A block that loses most of its rows is packed, and joined with
// its neighbour.
type rows struct {
	blocks []*block // by rising sequence; only the last one may be empty
	count  uint64
}

// block is a row of messages. Those that were removed have the subject none.
type block struct {
	base    uint64   // sequences are given from here
	offsets []uint32 // rising; nil: row i has the sequence base+i
	columns
	live int
}

const (
	blockRows = 1 << 12
	far       = math.MaxUint32
	headerBit = 1 << 31
)

func (b *block) seq(row int) uint64 {
	if b.offsets == nil {
		return b.base + uint64(row)
	}
	return b.base + uint64(b.offsets[row])
}

// from is the first row with the sequence or a higher one; it may be beyond the last.
func (b *block) from(seq uint64) int {
	switch {
	case seq <= b.base:
		return 0
	case b.offsets == nil:
		return int(min(seq-b.base, uint64(b.len())))
	case seq-b.base > math.MaxUint32:
		return b.len()
	}
	at, _ := slices.BinarySearch(b.offsets, uint32(seq-b.base))
	return at
}

// place is where a message stands: a block, and a row in it.
type place struct{ block, row int }

// from is the place of the first row with the sequence or a higher one, removed ones included. It may be behind the last.
func (r *rows) from(seq uint64) place {
	at := len(r.blocks) - 1
	if at > 0 && seq < r.blocks[at].base {
		at = sort.Search(at, func(i int) bool { return r.blocks[i].base > seq }) - 1
	}
	if at < 0 {
		return place{}
	}
	row := r.blocks[at].from(seq)
	if row == r.blocks[at].len() && at < len(r.blocks)-1 {
		return place{at + 1, 0}
	}
	return place{at, row}
}

// find is the place of a message.
func (r *rows) find(seq uint64) (place, bool) {
	p := r.from(seq)
	if p.block >= len(r.blocks) {
		return p, false
	}
	b := r.blocks[p.block]
	return p, p.row < b.len() && b.seq(p.row) == seq && b.subject(p.row) != none
}

// append adds a message behind all others.
func (r *rows) append(seq uint64, v cell) {
	var b *block
	if last := len(r.blocks) - 1; last >= 0 {
		b = r.blocks[last]
	}
	if b == nil || b.len() >= blockRows || b.offsets != nil || seq-b.base >= blockRows {
		full := b != nil && b.len() >= blockRows
		if b != nil {
			r.thin(len(r.blocks) - 1)
		}
		b = &block{base: seq}
		if full { // the next one will be, too: append would make the slice larger than it gets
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

// remove takes a message out. Places are not valid any more then.
func (r *rows) remove(p place) {
	b := r.blocks[p.block]
	b.set(p.row, cell{})
	b.live--
	r.count--
	if p.block < len(r.blocks)-1 {
		r.thin(p.block)
	}
}

// thin gives memory of a block back that nothing is appended to any more, if much of it was removed.
func (r *rows) thin(at int) {
	switch b := r.blocks[at]; {
	case b.live == 0:
		r.blocks = slices.Delete(r.blocks, at, at+1)
	case b.live < b.len()/2:
		r.pack(at)
	}
}

// pack leaves out what was removed of a block, and joins it with the one before if both are small.
func (r *rows) pack(at int) {
	b := r.blocks[at]
	into := &block{base: b.base}
	if at > 0 {
		if before := r.blocks[at-1]; before.live+b.live <= blockRows/2 && b.seq(b.len()-1)-before.base < far {
			into.base = before.base
			into.take(before)
			r.blocks = slices.Delete(r.blocks, at-1, at)
			at--
		}
	}
	into.take(b)
	r.blocks[at] = into
}

// take appends the messages of another block.
func (b *block) take(from *block) {
	room := b.live + from.live
	b.offsets = slices.Grow(b.offsets, room-len(b.offsets))
	b.low = slices.Grow(b.low, room-b.len())
	for row := range from.len() {
		if from.subject(row) != none {
			b.offsets = append(b.offsets, uint32(from.seq(row)-b.base))
			b.push(from.cell(row))
		}
	}
	b.live = room
}

// next is the first message with the sequence or a higher one whose subject is wanted, or 0.
func (r *rows) next(seq uint64, f *filter) uint64 {
	for p := r.from(seq); p.block < len(r.blocks); p = (place{p.block + 1, 0}) {
		b := r.blocks[p.block]
		if row := b.seek(p.row, f); row < b.len() {
			return b.seq(row)
		}
	}
	return 0
}

// previous is the last message with the sequence or a lower one whose subject is wanted, or 0.
func (r *rows) previous(seq uint64, wants func(subject uint32) bool) uint64 {
	if len(r.blocks) == 0 || seq < r.blocks[0].base {
		return 0
	}
	p := r.from(seq)
	for block := min(p.block, len(r.blocks)-1); block >= 0; block-- {
		b := r.blocks[block]
		row := b.len() - 1
		if block == p.block {
			row = min(row, p.row)
		}
		for ; row >= 0; row-- {
			if subject := b.subject(row); subject != none && b.seq(row) <= seq && wants(subject) {
				return b.seq(row)
			}
		}
	}
	return 0
}
