package index

import (
	"iter"
	"slices"
)

// runLength is the most messages in a run, and so the longest walk along a subject's chain. It is above the 64
// revisions that a key can have, so that key-value buckets need no run lists. Only a long run has more: it lies within
// one extent, and keeps the list short for the messages in pages.
const runLength = 80

// runList divides the chain of one subject into runs of consecutive messages, at about 16 bytes per run. The messages
// after the last run form the open run. A subject gets a list when it exceeds runLength messages, and loses it at
// half as many.
type runList struct {
	ends  []uint64 // highest sequence of each run; in an empty run, a sequence that it once had
	sizes []uint32 // messages in each run
	sums  fenwick[uint32]
	total uint32 // sum of sizes
	head  int    // the runs before it are empty
}

func (l *runList) push(end uint64, size uint32) {
	l.ends, l.sizes = append(l.ends, end), append(l.sizes, size)
	l.sums.push(size)
	l.total += size
}

// reserve makes room for a long run, and for one in each of the following extents. Growing by small steps would leave
// more garbage than the list takes. The list grows at most eightfold, since its subject may stop appearing.
func (l *runList) reserve(following int) {
	if len(l.ends) < cap(l.ends) {
		return
	}
	n := 1 + min(following+following/16, 7*len(l.ends))
	l.ends = slices.Grow(l.ends, n)
	l.sizes = slices.Grow(l.sizes, n)
	l.sums = slices.Grow(l.sums, n)
}

// find returns the first non-empty run that ends at or above seq, or len(l.ends) for the open run.
func (l *runList) find(seq uint64) int {
	i := l.head
	if i < len(l.ends) && l.ends[i] < seq {
		i, _ = slices.BinarySearch(l.ends, seq)
	}
	if i < len(l.ends) && l.sizes[i] == 0 {
		i = l.sums.search(l.sums.prefix(i))
	}
	return i
}

// remove accounts for the removal of a message whose predecessor in the chain is previous.
func (l *runList) remove(seq, previous uint64) {
	i := l.find(seq)
	if i == len(l.ends) {
		return
	}
	l.sums.decrement(i)
	l.total--
	if l.sizes[i]--; l.sizes[i] > 0 && l.ends[i] == seq {
		l.ends[i] = previous
	}
	for l.head < len(l.ends) && l.sizes[l.head] == 0 {
		l.head++
	}
	// After a rebuild, the runs are over half full on average.
	if len(l.ends) > 2+int(l.total)/(runLength/3) || l.head > runLength+len(l.ends)/2 {
		l.rebuild(0)
	}
}

// rebuild drops the oldest n messages, and merges the runs that have become small.
func (l *runList) rebuild(n uint32) {
	old := *l
	*l = runList{}
	var end uint64
	var size uint32
	for i := old.head; i < len(old.ends); i++ {
		dropped := min(n, old.sizes[i])
		n -= dropped
		if kept := old.sizes[i] - dropped; kept > 0 {
			if size > 0 && size+kept > runLength {
				l.push(end, size)
				size = 0
			}
			end, size = old.ends[i], size+kept
		}
	}
	if size > 0 {
		l.push(end, size)
	}
}

// join makes one run of those that lie within [first, last].
func (l *runList) join(first, last uint64) {
	from, _ := slices.BinarySearch(l.ends, first) // this run may begin below first
	to, _ := slices.BinarySearch(l.ends, last+1)
	from = max(from+1, l.head)
	if to-from < 2 {
		return
	}
	var end uint64
	var size uint32
	for i := from; i < to; i++ {
		if l.sizes[i] > 0 {
			end, size = l.ends[i], size+l.sizes[i]
		}
	}
	if size == 0 {
		return
	}
	l.ends = slices.Replace(l.ends, from, to, end)
	l.sizes = slices.Replace(l.sizes, from, to, size)
	l.sums = l.sums[:from]
	for _, size := range l.sizes[from:] {
		l.sums.push(size)
	}
	if cap(l.ends) > 4*len(l.ends)+runLength {
		l.rebuild(0)
	}
}

// longRunFrom reports whether the subject's first message at or above from is in a long run.
func (x *Index) longRunFrom(id SubjectID, from uint64) bool {
	runs := x.subjects.runs(id)
	if runs == nil || from > x.rows.pagedTo {
		return false
	}
	i := runs.find(from)
	return i < len(runs.ends) && runs.sizes[i] > runLength
}

// closeRun ends the open run of a subject if it is full. It is called before a message is added.
func (x *Index) closeRun(id SubjectID, e *subjectEntry) {
	runs := x.subjects.runs(id)
	if runs == nil {
		runs = new(runList)
		x.subjects.setRuns(id, runs)
	}
	if open := e.count - runs.total; open == runLength {
		runs.push(e.last, open)
	}
}

// runEnd returns the end of the run with the subject's first message at or above from; there must be one. So a walk
// from there reaches that message within one run.
func (x *Index) runEnd(id SubjectID, from uint64) uint64 {
	if runs := x.subjects.runs(id); runs != nil {
		if i := runs.find(from); i < len(runs.ends) {
			return runs.ends[i]
		}
	}
	return x.subjects.entry(id).last
}

// chain yields the sequence of a message, and then those of the older messages of its subject.
func (x *Index) chain(seq uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for seq != 0 && yield(seq) {
			c, ok := x.rows.find(seq)
			if !ok {
				return
			}
			seq = x.predecessor(c)
		}
	}
}

// linkTo sets the link of the row at c.
func (c cursor) linkTo(previous uint64) {
	c.table.setBack(c.row, uint32(min(c.table.seq(c.row)-previous, farBack)))
}

// predecessor returns the previous sequence of the same subject as the message at c, or 0.
//
// Stored pages do not change, so a link may lead to a message that was removed from one. The search then goes on with
// the link of that row, or scans the rows if it is gone too.
func (x *Index) predecessor(c cursor) uint64 {
	x.rows.steps++
	id := c.table.subject(c.row)
	seq, back := c.table.seq(c.row), uint64(c.table.back(c.row))
	if back == 0 || back != unknownBack && seq-back < x.subjects.firstBound(id) {
		return 0
	}
	if back < unknownBack && seq-back > x.rows.pagedTo {
		return seq - back
	}
	if b, ok := x.bypasses[id]; ok && back < unknownBack && seq-back == b.removed {
		if b.previous < x.subjects.firstBound(id) {
			return 0
		}
		return b.previous
	}
	if back < unknownBack && x.rows.pagesContain(seq-back) {
		return seq - back
	}
	previous := x.searchBack(id, seq, back)
	if previous != 0 && x.rows.err == nil {
		c.linkTo(previous)
	}
	return previous
}

// bypass is the link of the message that a subject has lost last, if that was in a page. The page's own copy is lost
// with its eviction, and removing a series of messages would then walk back over all of them for each.
type bypass struct{ removed, previous uint64 }

const maxBypasses = 1 << 10

// noteRemoval replaces the bypass of a message's subject. So only RemoveBefore can take the message that one leads to.
func (x *Index) noteRemoval(m Message, previous uint64) {
	delete(x.bypasses, m.Subject)
	if m.Seq > x.rows.pagedTo || previous == 0 {
		return
	}
	if x.bypasses == nil || len(x.bypasses) == maxBypasses {
		x.bypasses = make(map[SubjectID]bypass)
	}
	x.bypasses[m.Subject] = bypass{m.Seq, previous}
}

// searchBack returns the subject's highest sequence below seq, given a link that is inexact or may be stale.
func (x *Index) searchBack(id SubjectID, seq, back uint64) uint64 {
	bound := x.subjects.firstBound(id)
	for back != 0 && back < unknownBack {
		x.rows.steps++
		seq -= min(back, seq)
		if seq < bound {
			return 0
		}
		c, ok := x.rows.find(seq)
		if ok {
			return seq
		}
		back = 0
		if c.at(seq) {
			back = uint64(c.table.back(c.row))
		}
	}
	upTo := seq - 1
	if back == farBack {
		upTo = seq - farBack
	}
	previous, _ := x.rows.previous(bound, upTo, unlimited, func(other SubjectID) bool { return other == id })
	return previous
}

// rowsPerLink is how many rows can be scanned in the time that following one link takes.
const rowsPerLink = 16

// firstFrom returns the subject's lowest sequence at or above from; there must be one. It scans the rows forward and
// walks the chain backward in turns: the first ends soon for a frequent subject, the second for a rare one.
func (x *Index) firstFrom(id SubjectID, from uint64) uint64 {
	found := x.runEnd(id, from)
	for scan := x.rows.search(from); scan.table != nil; {
		t, turn := scan.table, rowsPerLink
		if !x.rows.loaded(found) {
			turn = t.len() // the link costs as much as a page
		}
		for end := min(scan.row+turn, t.len()); scan.row < end; scan.row++ {
			if t.subject(scan.row) == id {
				return t.seq(scan.row)
			}
		}
		if scan.row == t.len() {
			scan = x.rows.start(scan.block + 1)
		}
		link, ok := x.rows.find(found)
		if !ok {
			break
		}
		previous := x.predecessor(link)
		if previous < from {
			break
		}
		found = previous
	}
	return found
}

// lastUpTo returns the subject's highest sequence at or below upTo, or 0.
func (x *Index) lastUpTo(id SubjectID, upTo uint64) uint64 {
	x.rows.steps++
	if last := x.subjects.entry(id).last; last <= upTo {
		return last
	}
	if x.subjects.firstBound(id) <= upTo {
		for seq := range x.chain(x.runEnd(id, upTo+1)) {
			if seq <= upTo {
				return seq
			}
		}
	}
	return 0
}

// countFrom returns the number of the subject's messages at or above from.
func (x *Index) countFrom(id SubjectID, from uint64) (n uint32) {
	x.rows.steps++
	e := x.subjects.entry(id)
	if e.last < from {
		return 0
	}
	if x.subjects.firstBound(id) >= from {
		return e.count
	}
	end := e.last
	if runs := x.subjects.runs(id); runs != nil {
		if i := runs.find(from); i < len(runs.ends) {
			end, n = runs.ends[i], e.count-runs.sums.prefix(i+1)
			if runs.sizes[i] > runLength && from <= x.rows.blocks[x.rows.locate(end)].extent.First {
				return n + runs.sizes[i]
			}
		}
	}
	for seq := range x.chain(end) {
		if seq < from {
			break
		}
		n++
	}
	return n
}
