package index

import (
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/pagecache"
)

// ErrDamaged reports a page or a summary that is missing, unreadable or inconsistent.
var ErrDamaged = errors.New("damaged index page")

// paging is the part of rows that loads pages.
type paging struct {
	cache      *pagecache.Cache
	pagedTo    uint64    // the messages up to this sequence are in pages
	paged      uint64    // their number
	tombstones uint64    // in all extents
	changed    []*Extent // see Index.TakeChanged
	err        error     // see Index.Err

	pinning bool            // see pin
	pinned  Pins            // since then
	probing bool            // see Index.Probe
	missed  map[*block]bool // by the probe
}

// Err returns the reason why a page could not be loaded, or nil. From then on queries give incomplete answers and
// removals do nothing, so the caller must discard their results, and replace the index.
func (x *Index) Err() error { return x.rows.err }

// Fail makes Err return a cause, for an index whose messages could not be read.
func (x *Index) Fail(cause error) { x.rows.err = cause }

// PagedTo returns the sequence up to which the messages are in pages.
func (x *Index) PagedTo() uint64 { return x.rows.pagedTo }

// Paged returns the number of messages in pages.
func (x *Index) Paged() uint64 { return x.rows.paged }

// Evict drops the index's pages from the cache.
func (x *Index) Evict() {
	for _, b := range x.rows.blocks {
		b.cached.Drop(x.rows.cache)
	}
}

// pageTable returns the rows of a page that is not pinned, or nil if they cannot be loaded.
func (r *rows) pageTable(b *block) *table {
	t := b.cached.Get()
	if t == nil {
		t = r.load(b)
	}
	if t != nil && r.pinning && b.resident == nil {
		r.pinned.add(b, t)
	}
	return t
}

func (r *rows) load(b *block) *table {
	switch {
	case b.Messages == 0: // its record may be gone
		return &table{base: b.base}
	case r.probing:
		r.noteMiss(b)
		return nil
	case r.err != nil:
		return nil
	}
	request := Request{block: b}
	err := request.Read()
	if err == nil {
		err = r.install(&request)
	}
	if errors.Is(err, ErrDamaged) {
		request.table, err = r.rebuild(b, err)
	}
	if err != nil {
		r.err = fmt.Errorf("loading the index from sequence %d: %w", b.base, err)
		return nil
	}
	return request.table
}

// install applies the removals to a page that was read, and caches it.
func (r *rows) install(q *Request) error {
	b, t := q.block, q.table
	totals := q.totals
	drop := func(row int) {
		if t.subject(row) != NoSubject {
			totals.subtract(t.size(row))
			t.set(row, cell{back: t.back(row)})
		}
	}
	for row := range t.search(r.lowest) {
		drop(row)
	}
	for _, offset := range b.tombstones() {
		if c := t.cursor(b.base + uint64(offset)); c.at(b.base + uint64(offset)) {
			drop(c.row)
		}
	}
	if t.base != b.base || totals != b.Totals || q.maxID > b.extent.subjects.maxID && !b.extent.knowsSubjects(t) {
		return fmt.Errorf("%w: it does not match its summary", ErrDamaged)
	}
	b.cached.Put(r.cache, t, 8*cap(t.low)+4*cap(t.high)+4*cap(t.offsets)+tableOverhead)
	return nil
}

// knowsSubjects reports whether all subject IDs in a table exist.
func (e *Extent) knowsSubjects(t *table) bool {
	for row := range t.len() {
		if t.subject(row) > e.subjects.maxID {
			return false
		}
	}
	return true
}

// tableOverhead is the memory that a cached table takes besides its rows, in bytes.
const tableOverhead = 200

// cursor returns the first row at or above seq, without its block.
func (t *table) cursor(seq uint64) cursor { return cursor{row: t.search(seq), table: t} }

// rebuild makes the rows of a damaged page from the messages, and pins them until the extent is written again.
func (r *rows) rebuild(b *block, cause error) (*table, error) {
	e, last := b.extent, b.extent.Last
	if next := int(b.number) + 1; next < len(e.pages) {
		last = e.pages[next].base - 1
	}
	t := &table{base: b.base, offsets: []uint32{}}
	var totals Totals
	previous := make(map[SubjectID]uint64)
	err := e.source.Messages(max(b.base, r.lowest), last, cause, func(seq uint64, subject []byte, size Size) {
		id := e.subjects.peek(subject)
		if id == NoSubject || seq-b.base > farBack || b.hasTombstone(seq) {
			return
		}
		back := uint32(unknownBack)
		if previous[id] != 0 {
			back = uint32(seq - previous[id])
		}
		previous[id] = seq
		t.offsets = append(t.offsets, uint32(seq-b.base))
		t.push(cell{id, back, size})
		totals.add(size)
	})
	if err != nil {
		return nil, err
	}
	if totals != b.Totals {
		return nil, fmt.Errorf("%w, and the messages differ from its summary", cause)
	}
	b.pin(t)
	e.damaged = true
	r.noteChange(e)
	return t, nil
}

// pin keeps the pages that are used from now on in memory, whatever the budget. A query that follows many chains would
// otherwise load the same pages once for each. It returns the argument for unpin.
func (r *rows) pin() (outermost bool) {
	outermost = !r.pinning
	r.pinning = true
	return outermost
}

func (r *rows) unpin(outermost bool) {
	if !outermost {
		return
	}
	r.pinned.Release()
	r.pinning = false
}

// PinFrom loads the first page at or above a sequence, and keeps it in memory for good. It returns the sequence to
// continue from, or 0 if there are no more pages.
func (x *Index) PinFrom(seq uint64) (next uint64) {
	r := &x.rows
	at := r.firstBlockFrom(seq)
	if at == len(r.blocks) || r.blocks[at].extent == nil || r.err != nil {
		return 0
	}
	b := r.blocks[at]
	b.pin(r.start(at).table)
	b.cached.Drop(r.cache)
	return b.base + 1
}

// firstBlockFrom returns the first block that starts at or above seq, or the number of blocks.
func (r *rows) firstBlockFrom(seq uint64) int {
	at := max(r.locate(seq), 0)
	if at < len(r.blocks) && r.blocks[at].base < seq {
		at++
	}
	return at
}

// loaded reports whether the row of an existing message is in memory.
func (r *rows) loaded(seq uint64) bool {
	if seq > r.pagedTo {
		return true
	}
	b := r.blocks[r.locate(seq)]
	return b.resident != nil || b.cached.Get() != nil
}

// pagesContain is Index.Contains for a sequence up to pagedTo. It loads only a page that was written with gaps.
func (r *rows) pagesContain(seq uint64) bool {
	if seq < r.lowest || len(r.blocks) == 0 {
		return false
	}
	if b := r.blocks[r.locate(seq)]; b.span > 0 {
		return b.Messages > 0 && seq >= b.base && seq-b.base < uint64(b.span) && !b.hasTombstone(seq)
	}
	c, ok := r.find(seq)
	return ok || c.table == nil
}

// tombstones returns the offsets from the base of the messages that were removed from a page, in order. It may lack
// those below rows.lowest.
func (b *block) tombstones() []uint32 {
	if b.extent.tombstones == nil {
		return nil
	}
	return b.extent.tombstones[b.number]
}

func (b *block) hasTombstone(seq uint64) bool {
	_, found := slices.BinarySearch(b.tombstones(), uint32(seq-b.base))
	return found
}

func (r *rows) addTombstone(b *block, seq uint64) {
	e := b.extent
	if e.tombstones == nil {
		e.tombstones = make([][]uint32, len(e.pages))
	}
	at, _ := slices.BinarySearch(b.tombstones(), uint32(seq-b.base))
	e.tombstones[b.number] = slices.Insert(b.tombstones(), at, uint32(seq-b.base))
	e.removed++
	r.tombstones++
}

// clearPagedRow removes the message at c from a page. The row keeps its link.
func (r *rows) clearPagedRow(b *block, c cursor) {
	seq := c.table.seq(c.row)
	if seq >= r.lowest {
		r.addTombstone(b, seq)
	}
	c.table.set(c.row, cell{back: c.table.back(c.row)})
	for _, t := range [...]*table{b.resident, b.cached.Get()} {
		if t == nil || t == c.table { // otherwise the page was evicted and loaded again since c was made
			continue
		}
		if other := t.cursor(seq); other.at(seq) {
			t.set(other.row, cell{back: t.back(other.row)})
		}
	}
	b.extent.messages--
	r.paged--
	r.noteChange(b.extent)
}

// discard releases a block that leaves the list. If it is the first, the stream's first sequence passes it, so its
// tombstones are not needed any more.
func (r *rows) discard(b *block, first bool) {
	e := b.extent
	if e == nil {
		return
	}
	b.cached.Drop(r.cache)
	e.messages -= b.Messages
	r.paged -= b.Messages
	b.Totals, b.resident = Totals{}, nil
	if n := uint64(len(b.tombstones())); first && n > 0 {
		e.tombstones[b.number] = nil
		e.removed -= n
		r.tombstones -= n
	}
	if e.messages == 0 {
		r.tombstones -= e.removed
		e.tombstones, e.removed = nil, 0
	}
	r.noteChange(e)
}
