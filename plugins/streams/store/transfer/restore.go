package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// Restore writes a backup into a store. It reads the backup twice, so that a damaged one is refused before anything is
// written. Unless replace is set, it fails with [ErrExists] if the store already has one of the logs. A stream that it
// replaces keeps only the consumers of the backup. An interrupted restore leaves the store marked as unfinished until
// it is repeated.
func Restore(
	ctx context.Context, from io.ReadSeeker, to Target, replace bool, progress func(Progress),
) (*Report, error) {
	r := &restore{loader: newLoader(to.Store, to.Opening), replace: replace, consumers: make(map[string]bool)}
	found, err := r.precheck(ctx, from)
	if err != nil {
		return nil, err
	}
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	writing := &scan{sink: r, onProgress: progress, total: found.Records}
	return found, r.loader.writeVerified(ctx, found.Logs, func() error {
		if err := writing.run(ctx, from); err != nil || !replace {
			return err
		}
		return r.deleteOtherConsumers(ctx, found)
	})
}

// Inspect verifies a backup, and fails with [ErrDamagedBackup] if it is damaged. progress may be nil; its Of field is
// always 0.
func Inspect(from io.Reader, progress func(Progress)) (*Report, error) {
	s := &scan{
		sink: funcSink{func(storage.LogID, *storage.Record) {}, func(*storage.Document) {}}, onProgress: progress,
	}
	if err := s.run(context.Background(), from); err != nil {
		return nil, err
	}
	return &s.report, nil
}

// Contents reads a backup and passes every record and document to the callbacks, which may retain them. It fails with
// [ErrDamagedBackup] when it reaches damage.
func Contents(from io.Reader, record func(storage.LogID, *storage.Record), document func(*storage.Document)) error {
	return (&scan{sink: funcSink{record, document}}).run(context.Background(), from)
}

// funcSink is a sink that calls a function for each record and document.
type funcSink struct {
	useRecord   func(storage.LogID, *storage.Record)
	useDocument func(*storage.Document)
}

func (funcSink) begin(context.Context, *storage.LogInfo) error { return nil }
func (funcSink) end(*storage.LogInfo, uint64) error            { return nil }

func (e funcSink) document(_ context.Context, d *storage.Document) error {
	e.useDocument(d)
	return nil
}

func (e funcSink) records(log storage.LogID, records []storage.Record) error {
	for i := range records {
		e.useRecord(log, &records[i])
	}
	return nil
}

// sink receives the contents of a backup.
type sink interface {
	begin(ctx context.Context, l *storage.LogInfo) error
	records(log storage.LogID, records []storage.Record) error
	end(l *storage.LogInfo, lastWritten uint64) error
	document(ctx context.Context, d *storage.Document) error
}

// scan is one pass over a backup.
type scan struct {
	sink       sink
	onProgress func(Progress) // may be nil
	total      uint64         // total number of records, or 0 if unknown
	report     Report
	open       *storage.LogInfo // the current log; nil between logs
	last       uint64           // the last sequence read in that log
	count      uint64           // records read in that log
	digest     *digester        // of that log
	docs       *digester

	// onRecords is Visitor.Records. It may be nil.
	onRecords func(log storage.LogID, records []storage.Record, encoded []byte, offset int64) error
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
	return r.expectEOF()
}

// chunk processes one chunk, and reports whether it was the last.
func (s *scan) chunk(ctx context.Context, r *chunkReader) (bool, error) {
	inLog := r.kind == recordsChunk || r.kind == endLog
	if inLog != (s.open != nil) {
		return false, r.damaged("unexpected chunk of kind %q", byte(r.kind))
	}
	switch r.kind {
	case beginLog:
		return false, s.begin(ctx, r)
	case recordsChunk:
		return false, s.records(r)
	case endLog:
		return false, s.endLog(r)
	case documentsChunk:
		return false, s.documents(ctx, r)
	case endBackup:
		return true, s.end(r)
	}
	return false, r.damaged("unknown chunk kind %q", byte(r.kind))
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
	encoded := r.content
	for len(r.content) > 0 {
		record, err := r.record()
		if err != nil {
			return err
		}
		if record.Seq <= s.last || record.Seq > s.open.Last {
			return r.damaged("record %d is out of order or out of range, after %d", record.Seq, s.last)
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
	if s.onProgress != nil {
		s.onProgress(Progress{
			Log: title(s.open), Records: s.report.Records + s.count, Of: s.total, Bytes: s.report.Bytes,
		})
	}
	if s.onRecords != nil {
		if err := s.onRecords(s.open.ID, records, encoded, r.offset+chunkHeaderSize); err != nil {
			return err
		}
	}
	return s.sink.records(s.open.ID, records)
}

func (s *scan) endLog(r *chunkReader) error {
	want, err := r.digest()
	if err != nil {
		return err
	}
	if got := s.digest.sum(); got != want {
		return r.damaged("log %s does not match its digest", title(s.open))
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
		return r.damaged("the documents do not match their digest")
	}
	return nil
}

// restore is a sink that writes to a store.
type restore struct {
	loader    *loader
	replace   bool
	consumers map[string]bool // the keys of those in the backup, from precheck
}

// The keys of consumers' documents lie between these; see the engine's package layout.
const consumersFrom, consumersTo = "c/", "c0"

// deleteOtherConsumers deletes the consumers that the restored streams have got since the backup, and adds them to the
// report. What they had acknowledged was in a log that the backup has replaced, so they would begin again.
func (r *restore) deleteOtherConsumers(ctx context.Context, report *Report) error {
	restored := make(streamSet)
	for _, l := range report.Logs {
		restored[store.StreamOfLog(l.ID)] = true
	}
	if err := r.loader.flush(ctx); err != nil {
		return err
	}
	keys, err := consumerKeys(ctx, r.loader.store)
	if err != nil {
		return fmt.Errorf("listing the consumers that the backup lacks: %w", err)
	}
	for _, key := range keys {
		if !restored.hasDocument(key) || r.consumers[string(key)] {
			continue
		}
		if err := r.loader.write(storage.Op{Kind: storage.Delete, Document: storage.Document{Key: key}}); err != nil {
			return err
		}
		report.DeletedConsumers = append(report.DeletedConsumers, key)
	}
	return nil
}

// consumerKeys returns the keys of all consumers' documents, also of damaged ones.
func consumerKeys(ctx context.Context, in storage.Reader) (keys [][]byte, _ error) {
	const page = 1024
	for from := []byte(consumersFrom); ; {
		list, err := in.Documents(ctx, from, []byte(consumersTo), page)
		for _, d := range list {
			keys = append(keys, slices.Clone(d.Key))
		}
		switch damage, isDamage := errors.AsType[*storage.DamageError](err); {
		case isDamage && bytes.Compare(damage.Key, from) >= 0:
			keys = append(keys, slices.Clone(damage.Key))
		case err != nil:
			return nil, err
		case len(list) < page:
			return keys, nil
		}
		from = append(slices.Clone(keys[len(keys)-1]), 0)
	}
}

func (r *restore) begin(ctx context.Context, l *storage.LogInfo) error {
	existing, err := find(ctx, r.loader.store, l.ID)
	if err != nil {
		return err
	}
	return r.loader.recreate(l.ID, l.Label, existing != nil, l.First)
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
	if r.replace { // the existing document is not read, since it may be damaged
		return r.loader.write(storage.Op{Kind: storage.Put, Document: *d})
	}
	return r.loader.put(ctx, d, replacesNone)
}

func replacesNone(*storage.Document) bool { return false }

// precheck reads the whole backup, and returns any error that would stop the restore partway.
func (r *restore) precheck(ctx context.Context, from io.Reader) (*Report, error) {
	var refused error
	s := &scan{sink: funcSink{func(storage.LogID, *storage.Record) {}, func(d *storage.Document) {
		if bytes.HasPrefix(d.Key, []byte(consumersFrom)) {
			r.consumers[string(d.Key)] = true
		}
		if refused == nil && !r.replace {
			_, refused = r.loader.needsPut(ctx, d, replacesNone)
		}
	}}}
	if err := s.run(ctx, from); err != nil {
		return nil, err
	}
	for i := 0; i < len(s.report.Logs) && !r.replace; i++ {
		if err := r.loader.checkAbsent(ctx, &s.report.Logs[i]); err != nil {
			return nil, err
		}
	}
	return &s.report, refused
}
