package index

import (
	"fmt"
	"math"
	"slices"

	"github.com/trellismq/trellis/internal/base/varint"
)

// StoredExtent is what a checkpoint has of an extent.
type StoredExtent struct {
	First, Last uint64
	Summary     []byte // without the prefix
	Source      Source
	// NextRemoved returns the lowest sequence at or above from that was removed, or a sequence above Last. It is called
	// in ascending order, and may ignore what lies below the stream's first sequence.
	NextRemoved func(from uint64) uint64
	Following   int // the number of extents that will be restored after this one; a hint
}

// RestoreExtent inserts the messages of an extent above all others. It reads only the pages that have lost messages.
func (x *Index) RestoreExtent(stored StoredExtent) (*Extent, error) {
	r := &x.rows
	if stored.First > stored.Last || stored.Last > r.pagedTo || stored.First <= r.highest() {
		return nil, fmt.Errorf("%w: the extent from %d is out of order", ErrDamaged, stored.First)
	}
	e := &Extent{First: stored.First, Last: stored.Last, source: stored.Source, subjects: x.subjects}
	if x.loader == nil {
		x.loader = new(extentLoader)
	}
	l := x.loader
	*l = extentLoader{Extent: e, rows: r, summaries: l.summaries[:0], tallies: l.tallies[:0]}
	if !l.decode(stored.Summary) {
		return nil, fmt.Errorf("%w: the summary from %d is malformed", ErrDamaged, stored.First)
	}
	if err := l.applyRemovals(stored.NextRemoved); err != nil {
		return nil, err
	}
	for i := range e.pages {
		if b := &e.pages[i]; b.Messages > 0 {
			r.addAll(b.Totals)
			r.push(b)
		}
	}
	r.paged += e.messages
	if e.messages == 0 {
		r.discard(&e.pages[0], false)
	}
	if err := l.findLastMessages(); err != nil {
		return nil, err
	}
	for _, t := range l.tallies {
		if t.count == 0 {
			continue
		}
		if t.id > x.subjects.maxID {
			return nil, fmt.Errorf("%w: subject %d has no name", ErrDamaged, t.id)
		}
		x.linkTally(t, stored.Following)
	}
	return e, nil
}

// linkTally is link for all messages that a subject has in an extent.
func (x *Index) linkTally(t tally, following int) {
	e := x.subjects.entry(t.id)
	switch {
	case e.count == 1:
		x.subjects.setFirstBound(t.id, e.last)
	case e.count == 0 && t.count > 1:
		x.subjects.setFirstBound(t.id, t.first)
	}
	if e.count+t.count > runLength {
		runs := x.subjects.runs(t.id)
		if runs == nil {
			runs = new(runList)
			x.subjects.setRuns(t.id, runs)
		}
		if open := e.count - runs.total; open > 0 && open+t.count > runLength {
			runs.push(e.last, open)
		}
		if t.count > runLength {
			runs.reserve(following)
			runs.push(t.last, t.count)
		}
	}
	e.last = t.last
	e.count += t.count
}

// extentLoader brings the summary of an extent up to date.
type extentLoader struct {
	*Extent
	rows      *rows
	summaries []pageSummary
	tallies   []tally
	bySubject map[SubjectID]*tally // made when a message turns out to be removed
}

// decode reads the summary, and reports whether it is consistent.
func (l *extentLoader) decode(summary []byte) bool {
	in := varint.NewReader(summary)
	count, width := in.Uint(), l.Last-l.First
	if count == 0 || count > uint64(len(summary)) {
		return false
	}
	l.summaries = slices.Grow(l.summaries, int(count))[:count]
	next := uint64(0) // the lowest offset that the page may have
	for i := range l.summaries {
		offset := in.Uint()
		p := pageSummary{l.First + offset, in.Uint(), Totals{in.Uint(), in.Uint(), in.Uint()}}
		if offset < next || offset > width || p.width > min(width-offset, farBack) ||
			p.Messages == 0 || p.Messages > min(p.width+1, MaxPageMessages) {
			return false
		}
		l.summaries[i], next = p, offset+p.width+1
	}
	l.setPages(l.summaries)
	messages := uint64(0)
	for len(in.Rest()) > 0 && !in.Failed() {
		id, n := in.Uint(), in.Uint()
		offset, distance := in.Uint(), in.Uint()
		if id == 0 || max(id, n) > math.MaxUint32 || offset > width || distance > width-offset {
			return false
		}
		l.tallies = append(l.tallies, tally{SubjectID(id), uint32(n), l.First + offset, l.First + offset + distance})
		messages += n
	}
	return !in.Failed() && messages == l.messages
}

// applyRemovals subtracts the messages that were removed since the extent was written. A subject that has lost its last
// message is left with a last sequence of 0.
func (l *extentLoader) applyRemovals(nextRemoved func(uint64) uint64) error {
	for i, p := range l.summaries {
		if p.base >= l.rows.lowest && nextRemoved(p.base) > p.base+p.width {
			continue
		}
		b := &l.pages[i]
		q := Request{block: b}
		if err := q.Read(); err != nil {
			return err
		}
		if q.table.base != b.base || q.totals != b.Totals || q.table.seq(q.table.len()-1) != p.base+p.width {
			return fmt.Errorf("%w: the page from %d does not match its summary", ErrDamaged, b.base)
		}
		for row := range q.table.len() {
			m := q.table.message(row)
			if m.Seq >= l.rows.lowest && nextRemoved(m.Seq) != m.Seq {
				continue
			}
			if err := l.subtract(b, m); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *extentLoader) subtract(b *block, m Message) error {
	if l.bySubject == nil {
		l.bySubject = make(map[SubjectID]*tally, len(l.tallies))
		for i := range l.tallies {
			l.bySubject[l.tallies[i].id] = &l.tallies[i]
		}
	}
	t := l.bySubject[m.Subject]
	if t == nil || t.count == 0 {
		return fmt.Errorf("%w: the summary lacks message %d", ErrDamaged, m.Seq)
	}
	t.count--
	if t.last == m.Seq {
		t.last = 0
	}
	if m.Seq >= l.rows.lowest {
		l.rows.addTombstone(b, m.Seq)
	}
	b.subtract(m.Size)
	l.messages--
	l.rows.noteChange(l.Extent)
	return nil
}

// findLastMessages scans the extent backward for the subjects that have lost their last message but not all.
func (l *extentLoader) findLastMessages() error {
	missing := 0
	for _, t := range l.tallies {
		if t.count > 0 && t.last == 0 {
			missing++
		}
	}
	for i := len(l.pages) - 1; i >= 0 && missing > 0; i-- {
		if l.pages[i].Messages == 0 {
			continue
		}
		q := Request{block: &l.pages[i]}
		err := q.Read()
		if err == nil {
			err = l.rows.install(&q)
		}
		if err != nil {
			return err
		}
		for row := q.table.len() - 1; row >= 0; row-- {
			if t := l.bySubject[q.table.subject(row)]; t != nil && t.count > 0 && t.last == 0 {
				t.last = q.table.seq(row)
				missing--
			}
		}
	}
	if missing > 0 {
		return fmt.Errorf("%w: the pages from %d lack messages of their summary", ErrDamaged, l.First)
	}
	return nil
}
