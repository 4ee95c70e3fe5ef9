package index

import (
	"iter"
	"slices"
)

// The costs that choose between scanning rows and asking subjects are in units of one scanned row.
const (
	rowsPerSubject = 4 // reading one subject's entry
	rowsPerSearch  = 8 // checking one row against a large sorted array instead of a bitset
	// subjectsPerMiss is the number of subjects that an unresolved filter must have for each row that it may check by
	// name in vain. Then it is resolved.
	subjectsPerMiss = 32
)

// linksPerSubject estimates the links that a search in one subject's chain follows.
func (x *Index) linksPerSubject() int {
	return int(min(x.Len()/uint64(max(x.NumSubjects(), 1)), runLength/2))
}

// scanLimit returns the number of rows after which a scan should give up: an unresolved filter for being resolved,
// and a resolved one for asking its subjects. searches says whether those would have to search their chains.
func (f *Filter) scanLimit(searches bool) int {
	if !f.resolved {
		return f.estimate/subjectsPerMiss + 1
	}
	cost := rowsPerSubject
	if searches {
		cost += rowsPerLink * f.index.linksPerSubject()
	}
	if !f.members.dense && f.members.len() > rowsPerSearch {
		return f.members.len() * cost / rowsPerSearch
	}
	return f.members.len() * cost
}

// Messages yields the messages at or above from that match a filter, in order. The loop must not modify the index.
func (x *Index) Messages(from uint64, f *Filter) iter.Seq[Message] {
	return func(yield func(Message) bool) { x.eachMessage(from, f, yield) }
}

func (x *Index) eachMessage(from uint64, f *Filter, yield func(Message) bool) {
	if from > x.rows.highest() {
		return
	}
	if f = f.prepare(); f == nil {
		x.rows.each(from, yield)
		return
	}
	for {
		if from = x.scan(from, f, f.scanLimit(true), yield); from == 0 {
			return
		}
		if f.resolved {
			x.merge(from, f, yield)
			return
		}
		f.resolve()
	}
}

// scan yields the matching messages from a sequence on. If limit rows in succession do not match, it returns the
// sequence at which it gave up. Otherwise it returns 0.
func (x *Index) scan(from uint64, f *Filter, limit int, yield func(Message) bool) uint64 {
	allowance := limit
	for c := x.rows.search(from); c.table != nil; c = x.rows.start(c.block + 1) {
		b := c.table
		for row := c.row; row < b.len(); {
			if allowance == 0 {
				return b.seq(row)
			}
			end := row + min(b.len()-row, allowance)
			match := b.seek(row, end, f)
			x.rows.steps += uint64(match - row + 1)
			if match == end {
				row, allowance = end, allowance-(end-row)
			} else if row, allowance = match+1, limit; !yield(b.message(match)) {
				return 0
			}
		}
	}
	return 0
}

// merge yields the messages from a sequence on by merging the chains of a resolved filter's subjects.
func (x *Index) merge(from uint64, f *Filter, yield func(Message) bool) {
	defer x.rows.unpin(x.rows.pin())
	heap := make(mergeHeap, 0, runLength+1)
	for id := range f.members.from(NoSubject) {
		x.rows.steps++
		if e := x.subjects.entry(id); e.last >= from {
			heap.push(mergeItem{max(from, x.subjects.firstBound(id)), id, e.count == 1})
		}
	}
	for len(heap) > 0 && x.rows.err == nil {
		item := heap.pop()
		if item.exact {
			if m, ok := x.Get(item.seq); !ok || !yield(m) {
				return
			}
			continue
		}
		if x.longRunFrom(item.subject, item.seq) { // too many messages to expand at once
			seq := x.firstFrom(item.subject, item.seq)
			heap.push(mergeItem{seq, item.subject, true})
			if seq < x.subjects.entry(item.subject).last {
				heap.push(mergeItem{seq + 1, item.subject, false})
			}
			continue
		}
		end := x.runEnd(item.subject, item.seq)
		for seq := range x.chain(end) {
			if seq < item.seq {
				break
			}
			heap.push(mergeItem{seq, item.subject, true})
		}
		if end < x.subjects.entry(item.subject).last {
			heap.push(mergeItem{end + 1, item.subject, false})
		}
	}
}

// mergeItem is a message if exact is set. Otherwise it stands for the subject's messages from seq on, whose next run
// is expanded when the item reaches the top of the heap.
type mergeItem struct {
	seq     uint64
	subject SubjectID
	exact   bool
}

// mergeHeap is a min-heap by sequence. Unlike container/heap, it does not allocate per item.
type mergeHeap []mergeItem

func (h *mergeHeap) push(item mergeItem) {
	*h = append(*h, item)
	for items, i := *h, len(*h)-1; i > 0 && items[i].seq < items[(i-1)/2].seq; i = (i - 1) / 2 {
		items[i], items[(i-1)/2] = items[(i-1)/2], items[i]
	}
}

func (h *mergeHeap) pop() mergeItem {
	items, last := *h, len(*h)-1
	top := items[0]
	items[0], *h = items[last], items[:last]
	for i, child := 0, 1; child < last; i, child = child, 2*child+1 {
		if child+1 < last && items[child+1].seq < items[child].seq {
			child++
		}
		if items[i].seq <= items[child].seq {
			break
		}
		items[i], items[child] = items[child], items[i]
	}
	return top
}

// Next returns the lowest sequence at or above from that matches a filter, or 0.
func (x *Index) Next(from uint64, f *Filter) uint64 {
	if f == nil {
		return x.rows.next(from)
	}
	for m := range x.Messages(from, f) {
		return m.Seq
	}
	return 0
}

// NextGap returns the lowest sequence at or above from that has no message.
func (x *Index) NextGap(from uint64) uint64 { return x.rows.nextGap(from) }

// Previous returns the highest sequence at or below upTo that matches a filter, or 0.
func (x *Index) Previous(upTo uint64, f *Filter) (seq uint64) {
	if f = f.prepare(); f == nil {
		seq, _ = x.rows.previous(0, upTo, unlimited, f.Matches)
		return seq
	}
	searches := upTo < x.rows.highest()
	limit := f.scanLimit(searches)
	if !searches && x.Paged() > 0 { // asking the subjects needs no page
		limit = int(min(uint64(limit), x.Len()-x.Paged()))
	}
	if seq, complete := x.rows.previous(0, upTo, limit, f.Matches); complete {
		return seq
	}
	f.resolve()
	defer x.rows.unpin(x.rows.pin())
	for id := range f.members.from(NoSubject) {
		seq = max(seq, x.lastUpTo(id, upTo))
	}
	return seq
}

// NthBefore returns the sequence of the nth newest message below end that matches a filter, counted from 1. It returns
// 0 if there are fewer.
func (x *Index) NthBefore(end, n uint64, f *Filter) uint64 {
	if f = f.prepare(); f == nil {
		if rank := x.rows.rank(end); rank >= n {
			return x.rows.withRank(rank - n)
		}
		return 0
	}
	for ; n > 0 && end > 0; n-- {
		end = x.Previous(end-1, f)
	}
	return end
}

// Count returns the number of messages at or above from that match a filter.
func (x *Index) Count(from uint64, f *Filter) (n uint64) {
	if from > x.rows.highest() {
		return 0
	}
	if f = f.prepare(); f == nil {
		return x.Len() - x.rows.rank(from)
	}
	rows := min(x.rows.highest()-from+1, x.Len()) // up to a factor of two
	if rows > uint64(f.scanLimit(false)) {
		f.resolve()
		if searches := from > x.rows.next(0); rows > uint64(f.scanLimit(searches)) {
			defer x.rows.unpin(x.rows.pin())
			for id := range f.members.from(NoSubject) {
				n += uint64(x.countFrom(id, from))
			}
			return n
		}
	}
	x.scan(from, f, unlimited, func(Message) bool {
		n++
		return true
	})
	return n
}

// Subjects yields the subjects in a filter whose ID is at least from, in the order of their IDs. The loop must not add
// or remove subjects.
func (x *Index) Subjects(from SubjectID, f *Filter) iter.Seq[SubjectID] {
	if f = f.prepare(); f == nil {
		return x.subjects.live.from(from)
	}
	f.resolve()
	return f.members.from(from)
}

// LastPerSubject returns, in order, the highest sequence at or below upTo of each subject in a filter. If limit is
// positive and there are more, it stops early and returns false.
func (x *Index) LastPerSubject(upTo uint64, f *Filter, limit int) (seqs []uint64, ok bool) {
	ok = true
	defer x.rows.unpin(x.rows.pin())
	x.eachSubject(f.prepare(), func(id SubjectID) bool {
		if seq := x.lastUpTo(id, upTo); seq != 0 {
			seqs = append(seqs, seq)
			ok = limit <= 0 || len(seqs) <= limit
		}
		return ok
	})
	if !ok {
		return nil, false
	}
	slices.Sort(seqs)
	return seqs, true
}
