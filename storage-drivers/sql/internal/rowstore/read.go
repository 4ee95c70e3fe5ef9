package rowstore

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// The default limits of a page.
const (
	pageRecords = 512
	pageBytes   = 1 << 20
)

// bytesPerProbe is the part of a page's bytes for which one more row may be probed in vain.
const bytesPerProbe = 2 << 10

// Read implements [storage.Applier]. It reads whole records, whichever fields are requested, because the checksum
// covers them all.
func (s *Store) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	f.Reset()
	log := s.row(q.Log)
	if log == nil {
		return fmt.Errorf("log %v: %w", q.Log, storage.ErrNoLog)
	}
	p := page{store: s, log: log, query: *q, frame: f}
	if err := p.fill(ctx); err != nil {
		f.Reset()
		return s.failed("reading", err)
	}
	for i := range f.Records {
		r := &f.Records[i]
		if !r.Intact() {
			damage := s.damagedRecord(q.Log, r)
			f.Records = f.Records[:i]
			if i == 0 {
				return &storage.DamageError{Damage: damage}
			}
			f.More, f.Next = true, p.rows[i].next
			return nil
		}
		blank(r, q.Fields)
	}
	return nil
}

// blank clears the fields that were not requested.
func blank(r *storage.Record, wanted storage.Fields) {
	if wanted&storage.Subject == 0 {
		r.Subject = nil
	}
	if wanted&storage.Header == 0 {
		r.Header = nil
	}
	if wanted&storage.Payload == 0 {
		r.Payload = nil
	}
}

func withDefault(n, otherwise int) int {
	if n <= 0 {
		return otherwise
	}
	return n
}

// page is a frame being filled with whole, unverified records.
//
// A database server sends all rows of a result, wanted or not, and SQL limits rows, not bytes. So a page is read in up
// to two steps. The probe returns the size of each row, and the contents of those that are so small that all of them
// fit into the page. If the page has larger ones, a second statement fetches exactly these.
type page struct {
	store *Store
	log   *logRow
	query storage.Query
	frame *storage.Frame

	rows    []pageRow // for each record of the frame
	records int       // remaining records
	bytes   int       // remaining bytes; the first record may exceed them
}

// pageRow is what the probe has found of a record.
type pageRow struct {
	size   int
	absent bool   // its contents are still to be fetched
	next   uint64 // where the query resumes if the page ends before it
}

// fill fills the page with at least one record, unless the query has no more.
func (p *page) fill(ctx context.Context) error {
	q, f := &p.query, p.frame
	for next := uint64(0); ; {
		f.Reset()
		p.rows = p.rows[:0]
		p.records, p.bytes = withDefault(q.MaxRecords, pageRecords), withDefault(q.MaxBytes, pageBytes)
		ctx, release, err := p.store.acquireReader(ctx)
		if err != nil {
			return err
		}
		if len(q.Seqs) > 0 {
			err = p.readListed(ctx, int(next))
		} else {
			err = p.readRange(ctx)
		}
		release()
		if err != nil || len(f.Records) > 0 || !f.More {
			return err
		}
		next = f.Next
		switch { // all that was found is removed
		case len(q.Seqs) > 0:
		case q.Reverse:
			q.To = next
		default:
			q.From = next
		}
	}
}

// readRange reads a page of a range.
func (p *page) readRange(ctx context.Context) error {
	q := &p.query
	f := p.frame
	log := p.log
	texts := &p.store.texts
	from, to := max(q.From, log.first, 1), log.last
	if q.To > 0 {
		to = min(to, q.To)
	}
	visible := log.hidden.Trim(storage.Range{First: from, Last: to})
	from, to = visible.First, visible.Last
	if from > to {
		return nil
	}
	limit := min(p.records, max(p.bytes/log.meanSize()+2, p.bytes/bytesPerProbe))
	limit = int(min(uint64(limit-1), to-from)) + 1
	selection := &texts.forward
	end := to
	hiding := log.hidden.Overlaps(visible)
	if q.Reverse {
		selection, end = &texts.backward, from
	}
	inline := p.inline(limit)
	if hiding {
		inline = -1
	}
	seen, last := 0, uint64(0)
	err := p.probe(ctx, selection, inline, []any{log.no, int64(from), int64(to), limit},
		func(r *storage.Record, row pageRow) bool {
			seen++
			last = r.Seq
			row.next = r.Seq
			return hiding && log.hidden.Contains(r.Seq) || p.add(r, row)
		})
	if err != nil {
		return err
	}
	if !f.More && seen == limit && last != end {
		f.More, f.Next = true, last+1
		if q.Reverse {
			f.Next = last - 1
		}
	}
	absent := p.absent()
	if hiding || len(absent) == 0 {
		return p.fetchListed(ctx, absent)
	}
	args := []any{log.no, int64(slices.Min(absent)), int64(slices.Max(absent)), int64(inline)}
	return p.fetch(ctx, Statement{Text: texts.larger, Args: args})
}

// readListed reads a page of the listed records, starting at an index, as many per statement as it can name.
func (p *page) readListed(ctx context.Context, at int) error {
	all, f := p.query.Seqs, p.frame
	var copies storage.Frame
	lists := p.store.texts.lists
	found := make(map[uint64]int, min(len(all), lists.longest())) // index into copies and rows
	var rows []pageRow
	for at < len(all) && !f.More {
		if len(f.Records) > 0 && (p.records == 0 || p.bytes <= 0) {
			f.More, f.Next = true, uint64(at)
			break
		}
		some := all[at:min(at+min(lists.lengthFor(p.log, p.bytes), p.records), len(all))]
		asked := slices.DeleteFunc(slices.Clone(some), p.log.hidden.Contains)
		copies.Reset()
		clear(found)
		rows = rows[:0]
		if len(asked) > 0 {
			texts, args := lists.of(p.log.no, asked)
			err := p.probe(ctx, &texts.records, p.inline(len(asked)), args,
				func(r *storage.Record, row pageRow) bool {
					found[r.Seq], rows = len(rows), append(rows, row)
					copies.Add(r, storage.AllFields)
					return true
				})
			if err != nil {
				return err
			}
		}
		for _, seq := range some {
			if i, ok := found[seq]; ok {
				rows[i].next = uint64(at)
				if !p.add(&copies.Records[i], rows[i]) {
					break
				}
			}
			at++
		}
	}
	return p.fetchListed(ctx, p.absent())
}

// inline is the size up to which a probe of so many rows returns their contents.
func (p *page) inline(rows int) int {
	share := p.bytes / rows
	switch {
	case rows == 1 && len(p.rows) == 0:
		return math.MaxInt // the first record is taken whatever its size
	case p.log.meanSize() > share:
		return share / 4 // the page will probably end early, and what the probe returns behind that is wasted
	case p.store.tables.Embedded && len(p.query.Seqs) == 0:
		return math.MaxInt // rows are read only as far as they are asked for
	}
	return share
}

// probe visits the rows of a selection, until visit returns false. A record is valid during the visit.
func (p *page) probe(
	ctx context.Context, from *selection, inline int, args []any, visit func(*storage.Record, pageRow) bool,
) error {
	text := from.whole
	if inline < math.MaxInt {
		text, args = from.probe, append([]any{int64(inline), int64(inline), int64(inline)}, args...)
	}
	rows, err := p.store.query(ctx, text, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	var scanned recordScan
	for rows.Next() {
		r, err := scanned.next(rows.Rows, inline < math.MaxInt)
		if err != nil {
			return err
		}
		row := pageRow{size: r.Size()}
		if inline < math.MaxInt && scanned.size > integer(inline) {
			row = pageRow{size: int(scanned.size), absent: true}
		}
		if !visit(r, row) {
			return nil
		}
	}
	return rows.Err()
}

// add adds a record to the page, or ends the page before it.
func (p *page) add(r *storage.Record, row pageRow) bool {
	if len(p.rows) > 0 && (p.records == 0 || row.size > p.bytes) {
		p.frame.More, p.frame.Next = true, row.next
		return false
	}
	p.records--
	p.bytes -= row.size
	p.frame.Add(r, storage.AllFields)
	p.rows = append(p.rows, row)
	return true
}

// absent lists the records whose contents are still to be fetched.
func (p *page) absent() (seqs []uint64) {
	for i, row := range p.rows {
		if row.absent {
			seqs = append(seqs, p.frame.Records[i].Seq)
		}
	}
	return seqs
}

// fetchListed fetches absent records by their sequences.
func (p *page) fetchListed(ctx context.Context, seqs []uint64) error {
	if len(seqs) == 0 {
		return nil
	}
	var statements []Statement
	lists := p.store.texts.lists
	for some := range slices.Chunk(seqs, lists.longest()) {
		texts, args := lists.of(p.log.no, some)
		statements = append(statements, Statement{Text: texts.records.whole, Args: args})
	}
	return p.fetch(ctx, statements...)
}

// fetch runs statements, and puts their rows in the place of the absent records. Those that they do not return have
// been removed since the probe, and leave the page.
func (p *page) fetch(ctx context.Context, statements ...Statement) error {
	f, n := p.frame, len(p.rows)
	fetched := make(map[uint64]int) // index into the frame, behind the page
	for _, s := range statements {
		err := p.probe(ctx, &selection{whole: s.Text}, math.MaxInt, s.Args, func(r *storage.Record, _ pageRow) bool {
			fetched[r.Seq] = len(f.Records)
			f.Add(r, storage.AllFields)
			return true
		})
		if err != nil {
			return err
		}
	}
	kept := 0
	for i, row := range p.rows[:n] {
		source, ok := i, true
		if row.absent {
			source, ok = fetched[f.Records[i].Seq]
		}
		if ok {
			f.Records[kept], p.rows[kept] = f.Records[source], pageRow{size: row.size, next: row.next}
			kept++
		}
	}
	f.Records, p.rows = f.Records[:kept], p.rows[:kept]
	return nil
}

// recordScan scans the selected rows of records.
type recordScan struct {
	record                   storage.Record
	subject, header, payload sql.RawBytes
	seq, time, sum           integer
	size                     integer // only a probe has it
	into                     []any
}

// next reads a row. The record is valid until the next one.
func (s *recordScan) next(rows *sql.Rows, probe bool) (*storage.Record, error) {
	r := &s.record
	if s.into == nil {
		s.into = []any{&s.seq, &s.time, &s.subject, &s.header, &s.payload, &s.sum}
		if probe {
			s.into = append(s.into, &s.size)
		}
	}
	err := rows.Scan(s.into...)
	r.Seq = uint64(s.seq)
	r.Time = int64(s.time)
	r.Sum = uint32(s.sum)
	r.Subject = s.subject
	r.Header = s.header
	r.Payload = s.payload
	return r, err
}

// integer scans a column without the reflection and the detour through text that database/sql uses for unsigned types.
type integer int64

// Scan implements sql.Scanner.
func (n *integer) Scan(column any) error {
	if value, ok := column.(int64); ok {
		*n = integer(value)
		return nil
	}
	var other sql.NullInt64
	if err := other.Scan(column); err != nil || !other.Valid {
		return fmt.Errorf("a %T is no integer of a record", column)
	}
	*n = integer(other.Int64)
	return nil
}
