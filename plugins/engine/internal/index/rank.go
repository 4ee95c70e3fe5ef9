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
	return b.seq(b.len() - 1)
}

// each yields all messages at or above from.
func (r *rows) each(from uint64, yield func(Message) bool) {
	for c := r.search(from); c.block < len(r.blocks); c = (cursor{c.block + 1, 0}) {
		b := r.blocks[c.block]
		for row := c.row; row < b.len(); row++ {
			if r.steps++; b.subject(row) != NoSubject && !yield(b.message(row)) {
				return
			}
		}
	}
}

// next returns the lowest sequence at or above from, or 0.
func (r *rows) next(from uint64) uint64 {
	for c := r.search(max(from, r.lowest)); c.block < len(r.blocks); c = (cursor{c.block + 1, 0}) {
		b := r.blocks[c.block]
		for row := c.row; row < b.len(); row++ {
			if r.steps++; b.subject(row) != NoSubject {
				if from <= r.lowest {
					r.lowest = b.seq(row)
				}
				return b.seq(row)
			}
		}
	}
	return 0
}

// previous returns the highest sequence at or below upTo whose subject is accepted, or 0. It returns false if it gave
// up after limit rows.
func (r *rows) previous(upTo uint64, limit int, accept func(SubjectID) bool) (seq uint64, complete bool) {
	c := r.search(upTo)
	for at := min(c.block, len(r.blocks)-1); at >= 0; at-- {
		b := r.blocks[at]
		row := b.len() - 1
		if at == c.block {
			row = min(row, c.row)
		}
		for ; row >= 0; row-- {
			if limit--; limit < 0 {
				return 0, false
			}
			if r.steps++; b.subject(row) != NoSubject && b.seq(row) <= upTo && accept(b.subject(row)) {
				return b.seq(row), true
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
	c := r.search(seq)
	b, before := r.blocks[c.block], r.sums.prefix(c.block)
	switch {
	case b.Messages == uint64(b.len()):
		return before + uint64(c.row)
	case c.row < b.len()/2:
		return before + r.countRows(b, 0, c.row)
	}
	return before + b.Messages - r.countRows(b, c.row, b.len())
}

// countRows returns the number of messages in the rows [from, to) of a block.
func (r *rows) countRows(b *block, from, to int) (n uint64) {
	r.steps += uint64(to - from)
	for row := from; row < to; row++ {
		if b.subject(row) != NoSubject {
			n++
		}
	}
	return n
}

// withRank returns the sequence of the message that has rank messages below it. There must be one.
func (r *rows) withRank(rank uint64) uint64 {
	at := r.sums.search(rank)
	b, skip := r.blocks[at], rank-r.sums.prefix(at)
	for row := 0; ; row++ {
		if r.steps++; b.subject(row) == NoSubject {
			continue
		}
		if skip == 0 {
			return b.seq(row)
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
		b := r.blocks[c.block]
		if seq == b.base { // skip the blocks that have a message for every sequence
			before := r.sums.prefix(c.block)
			n := sort.Search(len(r.blocks)-c.block, func(i int) bool {
				return r.blocks[c.block+i].base-seq != r.sums.prefix(c.block+i)-before
			})
			if n > 1 {
				seq = r.blocks[c.block+n-1].base
				continue
			}
		}
		for row := c.row; row < b.len() && b.seq(row) == seq && b.subject(row) != NoSubject; row++ {
			r.steps++
			seq++
		}
	}
}

// removeBefore drops the rows below end. At least one message must remain.
func (r *rows) removeBefore(end uint64) {
	c := r.search(end)
	for _, b := range r.blocks[:c.block] {
		r.Messages, r.Bytes, r.Headers = r.Messages-b.Messages, r.Bytes-b.Bytes, r.Headers-b.Headers
	}
	r.blocks, r.lowest = slices.Delete(r.blocks, 0, c.block), max(r.lowest, end)
	for b, row := r.blocks[0], 0; row < c.row; row++ {
		if b.subject(row) != NoSubject {
			r.clearRow(b, row)
		}
	}
	r.steps += uint64(c.row)
	if r.rebuildSums(); len(r.blocks) > 1 {
		r.compact(0)
	}
}
