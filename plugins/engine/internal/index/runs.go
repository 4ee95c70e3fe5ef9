package index

import (
	"iter"
	"slices"
)

// runLength is the most messages in a run, and so the longest walk along a subject's chain. It is above the 64
// revisions that a key can have, so that key-value buckets need no run lists.
const runLength = 80

// runList divides the chain of one subject into runs of consecutive messages, at about 13 bytes per run. The messages
// after the last run form the open run. A subject gets a list when it exceeds runLength messages, and loses it at
// half as many.
type runList struct {
	ends  []uint64 // highest sequence of each run; in an empty run, a sequence that it once had
	sizes []uint8  // messages in each run
	sums  fenwick[uint32]
	total uint32 // sum of sizes
	head  int    // the runs before it are empty
}

func (l *runList) push(end uint64, size uint32) {
	l.ends, l.sizes = append(l.ends, end), append(l.sizes, uint8(size))
	l.sums.push(size)
	l.total += size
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
	if len(l.ends) > 2+int(l.total)/(runLength/3) { // after a rebuild, the runs are over half full on average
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
		dropped := min(n, uint32(old.sizes[i]))
		n -= dropped
		if kept := uint32(old.sizes[i]) - dropped; kept > 0 {
			if size+kept > runLength {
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
// from there reaches that message within runLength links.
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
			c, _ := x.rows.find(seq)
			seq = x.predecessor(c)
		}
	}
}

// predecessor returns the previous sequence of the same subject as the message at c, or 0.
func (x *Index) predecessor(c cursor) uint64 {
	x.rows.steps++
	b := x.rows.blocks[c.block]
	seq, id, back := b.seq(c.row), b.subject(c.row), uint64(b.back(c.row))
	if back == 0 || seq-back < x.subjects.firstBound(id) {
		return 0
	}
	if back == farBack {
		previous, _ := x.rows.previous(seq-farBack, unlimited, func(other SubjectID) bool { return other == id })
		return previous
	}
	return seq - back
}

// rowsPerLink is how many rows can be scanned in the time that following one link takes.
const rowsPerLink = 16

// firstFrom returns the subject's lowest sequence at or above from; there must be one. It scans the rows forward and
// walks the chain backward in turns: the first ends soon for a frequent subject, the second for a rare one.
func (x *Index) firstFrom(id SubjectID, from uint64) uint64 {
	found := x.runEnd(id, from)
	for scan := x.rows.search(from); ; {
		b := x.rows.blocks[scan.block]
		for end := min(scan.row+rowsPerLink, b.len()); scan.row < end; scan.row++ {
			if b.subject(scan.row) == id {
				return b.seq(scan.row)
			}
		}
		if scan.row == b.len() {
			scan = cursor{scan.block + 1, 0}
		}
		link, _ := x.rows.find(found)
		previous := x.predecessor(link)
		if previous < from {
			return found
		}
		found = previous
	}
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
