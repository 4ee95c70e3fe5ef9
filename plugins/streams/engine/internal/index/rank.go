package index

import (
	"math"
	"slices"
	"sort"
)

// unlimited is a scan limit that is never reached.
const unlimited = math.MaxInt

// highest returns a sequence above which there are no rows.
func (r *rows) highest() uint64 {
	if len(r.blocks) == 0 {
		return 0
	}
	b := r.blocks[len(r.blocks)-1]
	if b.extent != nil {
		return b.extent.Last
	}
	return b.resident.seq(b.resident.len() - 1)
}

// each yields all messages at or above from.
func (r *rows) each(from uint64, yield func(Message) bool) {
	for c := r.search(from); c.table != nil; c = r.start(c.block + 1) {
		t := c.table
		for row := c.row; row < t.len(); row++ {
			r.steps++
			if t.subject(row) != NoSubject && !yield(t.message(row)) {
				return
			}
		}
	}
}

// next returns the lowest sequence at or above from, or 0.
func (r *rows) next(from uint64) uint64 {
	for c := r.search(max(from, r.lowest)); c.table != nil; c = r.start(c.block + 1) {
		t := c.table
		for row := c.row; row < t.len(); row++ {
			r.steps++
			if t.subject(row) != NoSubject {
				if from <= r.lowest {
					r.lowest = t.seq(row)
				}
				return t.seq(row)
			}
		}
	}
	return 0
}

// previous returns the highest sequence in [downTo, upTo] whose subject is accepted, or 0. It returns false if it gave
// up after limit rows.
func (r *rows) previous(downTo, upTo uint64, limit int, accept func(SubjectID) bool) (seq uint64, complete bool) {
	for c := r.search(upTo); c.table != nil; c = r.start(c.block - 1) {
		t := c.table
		for row := min(t.search(upTo), t.len()-1); row >= 0; row-- {
			if t.seq(row) < downTo {
				return 0, true
			}
			if limit == 0 {
				return 0, false
			}
			limit--
			r.steps++
			if t.subject(row) != NoSubject && t.seq(row) <= upTo && accept(t.subject(row)) {
				return t.seq(row), true
			}
		}
	}
	return 0, true
}

// rank returns the number of messages below seq.
func (r *rows) rank(seq uint64) uint64 {
	if seq <= r.lowest || len(r.blocks) == 0 {
		return 0
	}
	at := r.locate(seq)
	b, before := r.blocks[at], r.sums.prefix(at)
	if b.span > 0 && b.Messages == uint64(b.span) { // a page without gaps need not be loaded
		return before + min(max(seq, b.base)-b.base, b.Messages)
	}
	t := r.start(at).table
	if t == nil {
		return before
	}
	switch row := t.search(seq); {
	case b.Messages == uint64(t.len()):
		return before + uint64(row)
	case row < t.len()/2:
		return before + r.countRows(t, 0, row)
	default:
		return before + b.Messages - r.countRows(t, row, t.len())
	}
}

// countRows returns the number of messages in the rows [from, to) of a table.
func (r *rows) countRows(t *table, from, to int) (n uint64) {
	r.steps += uint64(to - from)
	for row := from; row < to; row++ {
		if t.subject(row) != NoSubject {
			n++
		}
	}
	return n
}

// withRank returns the sequence of the message that has rank messages below it. There must be one.
func (r *rows) withRank(rank uint64) uint64 {
	at := r.sums.search(rank)
	t, skip := r.start(at).table, rank-r.sums.prefix(at)
	if t == nil {
		return 0
	}
	for row := 0; ; row++ {
		r.steps++
		if t.subject(row) == NoSubject {
			continue
		}
		if skip == 0 {
			return t.seq(row)
		}
		skip--
	}
}

// nextGap returns the lowest sequence at or above seq that has no message.
func (r *rows) nextGap(seq uint64) uint64 {
	for {
		c, ok := r.find(seq)
		if !ok {
			return seq
		}
		t := c.table
		if seq == t.base { // skip the blocks that have a message for every sequence
			before := r.sums.prefix(c.block)
			n := sort.Search(len(r.blocks)-c.block, func(i int) bool {
				return r.blocks[c.block+i].base-seq != r.sums.prefix(c.block+i)-before
			})
			if n > 1 {
				seq = r.blocks[c.block+n-1].base
				continue
			}
		}
		for row := c.row; row < t.len() && t.seq(row) == seq && t.subject(row) != NoSubject; row++ {
			r.steps++
			seq++
		}
	}
}

// removeBefore drops the rows below end, which is at c. At least one message must remain.
func (r *rows) removeBefore(c cursor, end uint64) {
	r.dropBlocks(c.block)
	r.lowest = max(r.lowest, end)
	for row := range c.row {
		if c.table.subject(row) != NoSubject {
			r.clearRow(cursor{0, row, c.table})
		}
	}
	r.steps += uint64(c.row)
	r.rebuildSums()
	if len(r.blocks) > 1 {
		r.compact(0)
	}
}

// dropBlocks drops the first n blocks with their messages. It does not update the sums.
func (r *rows) dropBlocks(n int) {
	for _, b := range r.blocks[:n] {
		r.subtractAll(b.Totals)
		r.discard(b, true)
	}
	r.blocks = slices.Delete(r.blocks, 0, n)
}
