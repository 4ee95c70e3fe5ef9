package store

import (
	"bytes"
	"context"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/storage"
)

// read reads a page of records from the driver or a snapshot, verifies their checksums and unseals them. The page ends
// before the first damaged record.
func (s *Store) read(ctx context.Context, from storage.Reader, q *storage.Query, f *storage.Frame) error {
	wanted := q.Fields
	if s.sealer != nil && (!q.TimesOnly || s.remote == nil) { // times are not sealed, and not worth a download
		all := *q
		all.Fields = storage.AllFields
		all.Subjects = nil
		q = &all
	}
	if err := from.Read(ctx, q, f); err != nil {
		return err
	}
	if q.Fields != storage.AllFields {
		return nil // the checksum covers fields that were not read
	}
	var opener *seal.Opener
	if s.sealer != nil {
		opener = s.sealer.Opener(q.Log)
	}
	for i := range f.Records {
		r := &f.Records[i]
		why := ""
		if !r.Intact() {
			why = "wrong checksum"
		} else if opener != nil {
			if err := opener.Record(r); err != nil {
				why = err.Error()
			}
			r.Sum = storage.RecordSum(r)
			clearUnwanted(r, wanted)
		}
		if why != "" {
			return s.truncateAtDamage(q, f, i, why)
		}
	}
	return nil
}

// clearUnwanted clears the fields that the query did not ask for.
func clearUnwanted(r *storage.Record, wanted storage.Fields) {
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

// truncateAtDamage ends a page before the damaged record at index at. If that is the first record, it returns a
// DamageError.
func (s *Store) truncateAtDamage(q *storage.Query, f *storage.Frame, at int, why string) error {
	seq := f.Records[at].Seq
	s.mu.Lock()
	s.counts.Damaged++
	s.mu.Unlock()
	f.Records = f.Records[:at]
	if at == 0 {
		return &storage.DamageError{
			Log: q.Log, Range: storage.Range{First: seq, Last: seq},
			Where: "store " + s.name, Why: why, Acknowledged: true}
	}
	f.More = true
	f.Next = seq
	if len(q.Seqs) > 0 {
		f.Next = uint64(slices.Index(q.Seqs, seq))
	}
	return nil
}

// documents lists documents, verified and unsealed.
func (s *Store) documents(
	ctx context.Context, source storage.Reader, from, to []byte, n int,
) ([]storage.Document, error) {
	if s.sealer != nil {
		return s.sealedDocuments(ctx, source, from, to, n)
	}
	list, err := source.Documents(ctx, from, to, n)
	for i := range list {
		if !list[i].Intact() {
			return list[:i], s.damagedDocument(&list[i], "wrong checksum")
		}
	}
	return list, err
}

func (s *Store) damagedDocument(d *storage.Document, why string) error {
	s.mu.Lock()
	s.counts.Damaged++
	s.mu.Unlock()
	return &storage.DamageError{
		Key: bytes.Clone(d.Key), Where: "store " + s.name, Why: why, Acknowledged: true}
}

// Logs lists logs, like storage.Store.Logs.
func (s *Store) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	return s.logs(ctx, s.inner, from, n)
}

// logs lists logs. Their byte counts exclude the overhead of sealing.
func (s *Store) logs(
	ctx context.Context, source storage.Reader, from storage.LogID, n int,
) ([]storage.LogInfo, error) {
	list, err := source.Logs(ctx, from, n)
	if s.sealer != nil {
		for i := range list {
			l := &list[i]
			l.Bytes -= min(l.Bytes, l.Count*seal.RecordOverhead)
		}
	}
	return list, err
}

// Check verifies one slice of the store, like storage.Store.Check.
func (s *Store) Check(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	return s.inner.Check(ctx, cursor, budget)
}
