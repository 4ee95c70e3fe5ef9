package rowstore

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// What a page holds at most if the reader does not say.
const (
	pageRecords = 512
	pageBytes   = 1 << 20
)

// Read implements [storage.Applier]. All of a record is read, whatever is wanted of it: no
// other way to know that it is not damaged.
func (s *Store) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	f.Reset()
	no, ok := s.number(q.Log)
	if !ok {
		return fmt.Errorf("log %v: %w", q.Log, storage.ErrNoLog)
	}
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	p := page{
		store: s, log: q.Log, frame: f, fields: q.Fields,
		records: withDefault(q.MaxRecords, pageRecords), bytes: withDefault(q.MaxBytes, pageBytes),
	}
	if len(q.Seqs) > 0 {
		return p.readListed(ctx, no, q.Seqs)
	}
	return p.readRange(ctx, no, q)
}

func withDefault(n, otherwise int) int {
	if n <= 0 {
		return otherwise
	}
	return n
}

// page is a frame being filled.
type page struct {
	store   *Store
	log     storage.LogID
	frame   *storage.Frame
	fields  storage.Fields
	records int // room for so many more
	bytes   int // and so many more bytes, but for the first
}

// readRange fills the page with a range.
func (p *page) readRange(ctx context.Context, no int64, q *storage.Query) error {
	text, to := p.store.texts.page, uint64(storage.MaxSequence)
	if q.Reverse {
		text = p.store.texts.reversed
	}
	if q.To > 0 {
		to = q.To
	}
	rows, err := p.store.reads.query(ctx, text, no, bound(q.From), bound(to), p.records+1)
	if err != nil {
		return p.store.failed("reading", err)
	}
	defer rows.Close()
	for rows.Next() {
		var r storage.Record
		if err := scanRecord(rows, &r); err != nil {
			return p.store.failed("reading", err)
		}
		if taken, err := p.take(&r, r.Seq); !taken {
			return err
		}
	}
	return p.store.failed("reading", rows.Err())
}

// readListed fills the page with the records listed, as many at a time as one statement can name.
func (p *page) readListed(ctx context.Context, no int64, seqs []uint64) error {
	for from := 0; from < len(seqs); from += listed {
		some := seqs[from:min(from+listed, len(seqs))]
		found, err := p.find(ctx, no, some)
		if err != nil {
			return p.store.failed("reading", err)
		}
		for i, seq := range some {
			r := found[seq]
			if r == nil {
				continue
			}
			if taken, err := p.take(r, uint64(from+i)); !taken {
				return err
			}
		}
	}
	return nil
}

// find reads records by their sequences.
func (p *page) find(ctx context.Context, no int64, seqs []uint64) (map[uint64]*storage.Record, error) {
	rows, err := p.store.reads.query(ctx, p.store.texts.sequences, listArgs(no, seqs)...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	found := make(map[uint64]*storage.Record, len(seqs))
	var copies storage.Frame
	for rows.Next() {
		var r storage.Record
		if err := scanRecord(rows, &r); err != nil {
			return nil, err
		}
		copies.Add(&r, storage.AllFields)
	}
	for i := range copies.Records {
		found[copies.Records[i].Seq] = &copies.Records[i]
	}
	return found, rows.Err()
}

// take adds a record to the page. If the page ends before it, next is where to go on.
func (p *page) take(r *storage.Record, next uint64) (bool, error) {
	first := len(p.frame.Records) == 0
	if !r.Intact() {
		damage := p.store.damagedRecord(p.log, r)
		if first {
			return false, &storage.DamageError{Damage: damage}
		}
		p.frame.More, p.frame.Next = true, next
		return false, nil
	}
	if !first && (p.records == 0 || r.Size() > p.bytes) {
		p.frame.More, p.frame.Next = true, next
		return false, nil
	}
	p.records--
	p.bytes -= r.Size()
	p.frame.Add(r, p.fields)
	return true, nil
}

// scanRecord reads the row that records are selected by. Its slices are valid until the next row.
func scanRecord(rows *sql.Rows, r *storage.Record) error {
	var subject, header, payload sql.RawBytes
	err := rows.Scan(&r.Seq, &r.Time, &subject, &header, &payload, &r.Sum)
	r.Subject, r.Header, r.Payload = subject, header, payload
	return err
}
