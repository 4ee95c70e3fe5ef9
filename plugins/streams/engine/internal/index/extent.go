package index

import (
	"encoding/binary"
	"iter"
	"slices"
)

// Extent is a range of sequences whose rows were written as pages, together with a summary. It never gains a message.
//
// The summary is a list of varints. It has the number of pages, and for each: its first sequence minus First, its last
// sequence minus its first, and its Totals. Then it has for each subject: the ID, the number of messages, the first
// sequence minus First, and the last minus the first.
type Extent struct {
	First, Last uint64

	source     Source
	subjects   *subjectTable
	pages      []block
	tombstones [][]uint32 // per page; nil if there are none
	messages   uint64
	removed    uint64 // number of tombstones
	damaged    bool
	changed    bool // it is in paging.changed
}

// Source reads what is stored for one extent.
type Source interface {
	// Page returns a page as PageOut has encoded it, without the prefix. An error wraps ErrDamaged if another attempt
	// would not help. It must be safe for concurrent use.
	Page(number int) ([]byte, error)
	// Messages visits the stream's messages in a range, in order, to replace a page that is unusable because of cause.
	Messages(first, last uint64, cause error, visit func(seq uint64, subject []byte, size Size)) error
}

// Len returns the number of messages that are left.
func (e *Extent) Len() uint64 { return e.messages }

// Damaged reports whether one of the stored pages was found to be damaged.
func (e *Extent) Damaged() bool { return e.damaged }

// NumTombstones returns the number of sequences that Tombstones yields.
func (e *Extent) NumTombstones() uint64 { return e.removed }

// Tombstones yields, in order, the messages that the stored pages have and the index has not. It may leave out those
// below the stream's first sequence.
func (e *Extent) Tombstones() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for number, offsets := range e.tombstones {
			for _, offset := range offsets {
				if !yield(e.pages[number].base + uint64(offset)) {
					return
				}
			}
		}
	}
}

// NumTombstones returns the number of tombstones in all extents.
func (x *Index) NumTombstones() uint64 { return x.rows.tombstones }

func (r *rows) noteChange(e *Extent) {
	if !e.changed {
		e.changed = true
		r.changed = append(r.changed, e)
	}
}

// TakeChanged returns the extents that have lost messages or were found damaged since the last call.
func (x *Index) TakeChanged() []*Extent {
	changed := x.rows.changed
	x.rows.changed = nil
	for _, e := range changed {
		e.changed = false
	}
	return changed
}

// ExtentEnd returns the last sequence of the first extent that has a page at or above seq, or else PagedTo.
func (x *Index) ExtentEnd(seq uint64) uint64 {
	r := &x.rows
	if at := r.firstBlockFrom(seq); at < len(r.blocks) && r.blocks[at].extent != nil {
		return r.blocks[at].extent.Last
	}
	return r.pagedTo
}

// extentMessagesAt returns the number of messages of the extent around a sequence, or 0.
func (r *rows) extentMessagesAt(seq uint64) uint64 {
	if at := r.locate(seq); at >= 0 && r.blocks[at].extent != nil {
		return r.blocks[at].extent.messages
	}
	return 0
}

// tally sums up the messages of one subject in an extent.
type tally struct {
	id          SubjectID
	count       uint32
	first, last uint64
}

// Encoded is an extent as it must be stored.
type Encoded struct {
	Records  [][]byte // the summary, and then the pages
	Subjects []SubjectID
}

// Layout says how PageOut encodes an extent.
type Layout struct {
	PageMessages int  // at most MaxPageMessages
	Prefix       byte // begins each record
}

// PageOut turns the messages in [first, last] into an extent, and frees their rows. The range must cover whole extents,
// which it replaces, or begin right above PagedTo. From now on source must supply the pages. PageOut returns nil if it
// cannot load the rows; see Err.
func (x *Index) PageOut(first, last uint64, layout Layout, source Source) (*Extent, Encoded) {
	r := &x.rows
	w := extentWriter{
		Extent: &Extent{First: first, Last: last, source: source, subjects: x.subjects},
		layout: layout, records: [][]byte{nil}, positions: make([]uint32, x.subjects.maxID+1),
	}
	from, to := r.firstBlockFrom(first), r.firstBlockFrom(last+1)
	var rest *block // the part of the last block that lies above the range
	for at := from; at < to; at++ {
		t := r.start(at).table
		if r.err != nil {
			return nil, Encoded{}
		}
		end := t.search(last + 1)
		w.addRows(t, end)
		if end < t.len() {
			rest = blockFrom(t, end)
		}
	}
	encoded := w.finish()
	r.replace(from, to, w.Extent, rest)
	for _, t := range w.tallies {
		if runs := x.subjects.runs(t.id); runs != nil && t.count > runLength {
			runs.join(first, last)
		}
	}
	return w.Extent, encoded
}

// replace puts the pages of an extent in place of some blocks, followed by rest unless that is nil.
func (r *rows) replace(from, to int, e *Extent, rest *block) {
	for _, b := range r.blocks[from:to] {
		r.discard(b, false)
	}
	blocks := make([]*block, len(e.pages), len(e.pages)+1)
	for i := range e.pages {
		blocks[i] = &e.pages[i]
	}
	if rest != nil && rest.Messages > 0 {
		blocks = append(blocks, rest)
	}
	r.blocks = slices.Replace(r.blocks, from, to, blocks...)
	r.paged += e.messages
	r.pagedTo = max(r.pagedTo, e.Last)
	r.rebuildSums()
}

// pageSummary is the entry of a page in the summary.
type pageSummary struct {
	base, width uint64
	Totals
}

// setPages creates the blocks of an extent.
func (e *Extent) setPages(summaries []pageSummary) {
	e.pages = make([]block, len(summaries))
	for i, s := range summaries {
		e.pages[i] = block{base: s.base, Totals: s.Totals, extent: e, number: uint32(i)}
		if s.Messages == s.width+1 {
			e.pages[i].span = uint32(s.Messages)
		}
		e.messages += s.Messages
	}
}

// extentWriter encodes the messages of an extent.
type extentWriter struct {
	*Extent
	layout    Layout
	page      pageEncoder
	records   [][]byte
	summaries []pageSummary
	tallies   []tally
	positions []uint32 // by subject ID: position in tallies plus 1
}

// addRows adds the messages in the first rows of a table. It renews the links within the extent, which may be stale.
func (w *extentWriter) addRows(t *table, end int) {
	for row := range end {
		v := t.cell(row)
		if v.subject == NoSubject {
			continue
		}
		seq := t.seq(row)
		if w.positions[v.subject] == 0 {
			w.tallies = append(w.tallies, tally{id: v.subject, first: seq})
			w.positions[v.subject] = uint32(len(w.tallies))
		}
		s := &w.tallies[w.positions[v.subject]-1]
		if s.count > 0 {
			v.back = uint32(min(seq-s.last, farBack))
		}
		s.count++
		s.last = seq
		if len(w.page.rows) == w.layout.PageMessages || seq-w.page.base > farBack {
			w.endPage()
		}
		w.page.push(seq, v)
	}
}

func (w *extentWriter) endPage() {
	if p := &w.page; len(p.rows) > 0 {
		w.summaries = append(w.summaries, pageSummary{p.base, uint64(p.width()), p.Totals})
		w.records = append(w.records, p.encode(w.layout.Prefix))
	}
}

// finish completes the extent and encodes its summary.
func (w *extentWriter) finish() Encoded {
	w.endPage()
	w.setPages(w.summaries)
	summary := []byte{w.layout.Prefix}
	put := func(values ...uint64) {
		for _, v := range values {
			summary = binary.AppendUvarint(summary, v)
		}
	}
	put(uint64(len(w.summaries)))
	for _, p := range w.summaries {
		put(p.base-w.First, p.width, p.Messages, p.Bytes, p.Headers)
	}
	subjects := make([]SubjectID, len(w.tallies))
	for i, t := range w.tallies {
		put(uint64(t.id), uint64(t.count), t.first-w.First, t.last-t.first)
		subjects[i] = t.id
	}
	w.records[0] = summary
	return Encoded{w.records, subjects}
}
