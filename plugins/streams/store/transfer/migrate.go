package transfer

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// Migrate copies all logs and documents to another store, which may hold other data. It only reads the source. It skips
// what an interrupted migration has already copied, and verifies each copy by reading both sides.
//
// An older copy of a log or document in the target is replaced. Migrate fails with [ErrExists] if the target has a
// different document with the same or a higher revision, or a log that is in use and is not a prefix of the original.
// used reports whether a log of the target is in use. progress is called periodically. Both may be nil.
func Migrate(
	ctx context.Context, from storage.Reader, to Target, used func(storage.LogID) bool, progress func(Progress),
) (*Report, error) {
	m := &migration{from: from, loader: newLoader(to.Store, to.Opening), used: used, onProgress: progress}
	if m.used == nil {
		m.used = func(storage.LogID) bool { return false }
	}
	if m.onProgress == nil {
		m.onProgress = func(Progress) {}
	}
	err := storage.EachLog(ctx, from, func(l *storage.LogInfo) error {
		m.progress.Of += l.Count
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = storage.EachLog(ctx, from, func(l *storage.LogInfo) error {
		if err := m.log(ctx, l); err != nil {
			return fmt.Errorf("log %s: %w", title(l), err)
		}
		return nil
	})
	if err == nil {
		err = m.documents(ctx)
	}
	if err != nil {
		return nil, err
	}
	return &m.report, nil
}

// migration is the state of one call of Migrate.
type migration struct {
	from       storage.Reader
	loader     *loader
	used       func(storage.LogID) bool // whether a log of the target is in use
	onProgress func(Progress)
	progress   Progress
	report     Report
}

// log copies and verifies one log.
func (m *migration) log(ctx context.Context, l *storage.LogInfo) error {
	m.progress.Log = title(l)
	next, err := m.begin(ctx, l)
	if err != nil {
		return err
	}
	last := next - 1
	err = storage.EachRecord(ctx, m.from, l.ID, storage.Range{First: next}, func(records []storage.Record) error {
		last = records[len(records)-1].Seq
		m.progress.Records += uint64(len(records))
		for i := range records {
			m.progress.Bytes += uint64(records[i].Size())
		}
		m.onProgress(m.progress)
		return m.loader.write(storage.Op{Kind: storage.Append, Log: l.ID, Records: cloneRecords(records)})
	})
	if err == nil && last < l.Last {
		err = m.loader.advance(l.ID, l.Last)
	}
	if err == nil {
		err = m.loader.flush(ctx)
	}
	if err != nil {
		return err
	}
	return m.compare(ctx, l)
}

// begin returns the sequence from which a log must be copied. It keeps an existing copy that is a prefix of the
// original. It drops any other copy, or fails with ErrExists if that is in use.
func (m *migration) begin(ctx context.Context, l *storage.LogInfo) (uint64, error) {
	existing, err := find(ctx, m.loader.store, l.ID)
	if err != nil {
		return 0, err
	}
	if existing != nil && (existing.Last <= l.Last && existing.Count > 0 || existing.Last == l.Last && l.Count == 0) {
		copied, err := LogDigest(ctx, m.loader.store, l.ID, existing.Last)
		if err != nil {
			return 0, err
		}
		original, err := LogDigest(ctx, m.from, l.ID, existing.Last)
		if err != nil {
			return 0, err
		}
		if copied == original {
			m.progress.Records += existing.Count
			m.progress.Bytes += existing.Bytes
			return existing.Last + 1, nil
		}
	}
	if existing != nil && m.used(l.ID) {
		return 0, ErrExists
	}
	if err := m.loader.recreate(l.ID, l.Label, existing != nil, l.First); err != nil {
		return 0, err
	}
	return l.First, nil
}

// compare verifies that a log is the same in both stores.
func (m *migration) compare(ctx context.Context, l *storage.LogInfo) error {
	original, err := LogDigest(ctx, m.from, l.ID, l.Last)
	if err != nil {
		return err
	}
	copied, err := LogDigest(ctx, m.loader.store, l.ID, l.Last)
	if err != nil {
		return err
	}
	existing, err := find(ctx, m.loader.store, l.ID)
	if err != nil {
		return err
	}
	if copied != original || existing == nil || existing.Last != l.Last || existing.Count != l.Count {
		return ErrDiffers
	}
	m.report.Logs = append(m.report.Logs, LogReport{ID: l.ID, Label: l.Label, Records: l.Count, Digest: original})
	m.report.Records += l.Count
	m.report.Bytes += l.Bytes
	return nil
}

// documents copies and compares the documents.
func (m *migration) documents(ctx context.Context) error {
	m.progress.Log = ""
	original := newDigester()
	err := storage.EachDocument(ctx, m.from, func(d *storage.Document) error {
		original.document(d)
		m.report.Documents++
		return m.loader.put(ctx, d, func(existing *storage.Document) bool { return existing.Revision < d.Revision })
	})
	if err == nil {
		err = m.loader.flush(ctx)
	}
	if err != nil {
		return err
	}
	copied := newDigester()
	err = storage.EachDocument(ctx, m.from, func(d *storage.Document) error {
		existing, err := m.loader.document(ctx, d.Key)
		if err == nil && existing != nil {
			copied.document(existing)
		}
		return err
	})
	m.report.Digest = original.sum()
	if err == nil && copied.sum() != m.report.Digest {
		err = fmt.Errorf("documents: %w", ErrDiffers)
	}
	return err
}
