package transfer

import (
	"context"
	"io"

	"github.com/trellismq/trellis/sdk/storage"
)

// Restore writes a backup into a store. It reads the backup twice: a damaged one is refused before anything is
// written. Logs that the store has already are refused with [ErrExists], unless they are to be replaced.
// If it is interrupted, the store says so until it was done again.
func Restore(ctx context.Context, from io.ReadSeeker, to Target, replace bool, progress func(Progress)) (*Report, error) {
	r := &restore{loader: newLoader(to.Store, to.Opening), replace: replace}
	found, err := r.survey(ctx, from)
	if err != nil {
		return nil, err
	}
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	writing := &scan{sink: r, tell: progress, of: found.Records}
	return found, r.loader.guarded(ctx, found.Logs, func() error { return writing.run(ctx, from) })
}

// Inspect reads a backup, and fails with [ErrDamagedBackup] if any of it is not what was written. progress may be nil; it is not
// told how many records there are.
func Inspect(from io.Reader, progress func(Progress)) (*Report, error) {
	s := &scan{sink: each{func(storage.LogID, *storage.Record) {}, func(*storage.Document) {}}, tell: progress}
	if err := s.run(context.Background(), from); err != nil {
		return nil, err
	}
	return &s.report, nil
}

// Contents reads a backup and hands over every record and document in it. They may be kept. It fails with
// [ErrDamagedBackup] where the backup is not what was written.
func Contents(from io.Reader, record func(storage.LogID, *storage.Record), document func(*storage.Document)) error {
	return (&scan{sink: each{record, document}}).run(context.Background(), from)
}

// each hands records and documents over one by one.
type each struct {
	useRecord   func(storage.LogID, *storage.Record)
	useDocument func(*storage.Document)
}

func (each) begin(context.Context, *storage.LogInfo) error { return nil }
func (each) end(*storage.LogInfo, uint64) error            { return nil }

func (e each) document(_ context.Context, d *storage.Document) error {
	e.useDocument(d)
	return nil
}

func (e each) records(log storage.LogID, records []storage.Record) error {
	for i := range records {
		e.useRecord(log, &records[i])
	}
	return nil
}

// sink takes what is read from a backup.
type sink interface {
	begin(ctx context.Context, l *storage.LogInfo) error
	records(log storage.LogID, records []storage.Record) error
	end(l *storage.LogInfo, lastWritten uint64) error
	document(ctx context.Context, d *storage.Document) error
}

// scan is one reading of a backup.
type scan struct {
	sink   sink
	tell   func(Progress) // may be nil
	of     uint64         // records, if that is known
	report Report
	open   *storage.LogInfo // the log that has begun
	last   uint64           // its last record so far
	count  uint64
	digest *digester // of it
	docs   *digester
}

func (s *scan) run(ctx context.Context, from io.Reader) error {
	r, err := newChunkReader(from)
	if err != nil {
		return err
	}
	s.docs = newDigester()
	for ended := false; !ended; {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := r.chunk(); err != nil {
			return err
		}
		ended, err = s.chunk(ctx, r)
		if err != nil {
			return err
		}
	}
	return r.end()
}

// chunk takes one chunk, and tells whether it was the last.
func (s *scan) chunk(ctx context.Context, r *chunkReader) (bool, error) {
	inLog := r.kind == someRecords || r.kind == endLog
	if inLog != (s.open != nil) {
		return false, r.damaged("a chunk of kind %q out of its place", byte(r.kind))
	}
	switch r.kind {
	case beginLog:
		return false, s.begin(ctx, r)
	case someRecords:
		return false, s.records(r)
	case endLog:
		return false, s.endLog(r)
	case someDocs:
		return false, s.documents(ctx, r)
	case endBackup:
		return true, s.end(r)
	}
	return false, r.damaged("a chunk of kind %q", byte(r.kind))
}

func (s *scan) begin(ctx context.Context, r *chunkReader) error {
	l := new(storage.LogInfo)
	if copy(l.ID[:], r.content) != len(l.ID) {
		return r.damaged("a chunk ends too early")
	}
	r.content = r.content[len(l.ID):]
	label, err := r.bytes()
	if err == nil {
		err = r.numbers(&l.First, &l.Last)
	}
	if err != nil {
		return err
	}
	l.Label = string(label)
	s.open = l
	s.last = 0
	s.count = 0
	s.digest = newDigester()
	return s.sink.begin(ctx, l)
}

func (s *scan) records(r *chunkReader) error {
	var records []storage.Record
	for len(r.content) > 0 {
		record, err := r.record()
		if err != nil {
			return err
		}
		if record.Seq <= s.last || record.Seq > s.open.Last {
			return r.damaged("record %d after %d", record.Seq, s.last)
		}
		s.last = record.Seq
		s.digest.record(&record)
		s.report.Bytes += uint64(record.Size())
		records = append(records, record)
	}
	s.count += uint64(len(records))
	if len(records) == 0 {
		return nil
	}
	if s.tell != nil {
		s.tell(Progress{Log: title(s.open), Records: s.report.Records + s.count, Of: s.of, Bytes: s.report.Bytes})
	}
	return s.sink.records(s.open.ID, records)
}

func (s *scan) endLog(r *chunkReader) error {
	want, err := r.digest()
	if err != nil {
		return err
	}
	if got := s.digest.sum(); got != want {
		return r.damaged("log %s has another digest", title(s.open))
	}
	s.report.Logs = append(s.report.Logs, LogReport{ID: s.open.ID, Label: s.open.Label, Records: s.count, Digest: want})
	s.report.Records += s.count
	l := s.open
	s.open = nil
	return s.sink.end(l, s.last)
}

func (s *scan) documents(ctx context.Context, r *chunkReader) error {
	for len(r.content) > 0 {
		d, err := r.document()
		if err != nil {
			return err
		}
		s.docs.document(&d)
		s.report.Documents++
		if err := s.sink.document(ctx, &d); err != nil {
			return err
		}
	}
	return nil
}

func (s *scan) end(r *chunkReader) error {
	want, err := r.digest()
	var logs, records, documents uint64
	if err == nil {
		err = r.numbers(&logs, &records, &documents)
	}
	if err != nil {
		return err
	}
	if s.report.Documents > 0 {
		s.report.Digest = s.docs.sum()
	}
	switch {
	case logs != uint64(len(s.report.Logs)) || records != s.report.Records || documents != s.report.Documents:
		return r.damaged("it has %d logs, %d records and %d documents instead of %d, %d and %d",
			len(s.report.Logs), s.report.Records, s.report.Documents, logs, records, documents)
	case documents > 0 && want != s.report.Digest:
		return r.damaged("the documents have another digest")
	}
	return nil
}

// restore is a sink that writes to a store.
type restore struct {
	loader  *loader
	replace bool
}

func (r *restore) begin(ctx context.Context, l *storage.LogInfo) error {
	there, err := find(ctx, r.loader.store, l.ID)
	if err != nil {
		return err
	}
	return r.loader.restart(l.ID, l.Label, there != nil, l.First)
}

func (r *restore) records(log storage.LogID, records []storage.Record) error {
	return r.loader.write(storage.Op{Kind: storage.Append, Log: log, Records: records})
}

func (r *restore) end(l *storage.LogInfo, lastWritten uint64) error {
	if lastWritten == l.Last || l.First > l.Last {
		return nil
	}
	return r.loader.advance(l.ID, l.Last)
}

func (r *restore) document(ctx context.Context, d *storage.Document) error {
	return r.loader.put(ctx, d, r.replaces)
}

func (r *restore) replaces(*storage.Document) bool { return r.replace }

// survey reads a backup, and finds all that would refuse it half way.
func (r *restore) survey(ctx context.Context, from io.Reader) (*Report, error) {
	var refused error
	s := &scan{sink: each{func(storage.LogID, *storage.Record) {}, func(d *storage.Document) {
		if refused == nil {
			_, refused = r.loader.lacks(ctx, d, r.replaces)
		}
	}}}
	if err := s.run(ctx, from); err != nil {
		return nil, err
	}
	for i := 0; i < len(s.report.Logs) && !r.replace; i++ {
		if err := r.loader.vacant(ctx, &s.report.Logs[i]); err != nil {
			return nil, err
		}
	}
	return &s.report, refused
}
