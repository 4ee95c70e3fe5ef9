package rowstore

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// document queues a document to be written or deleted.
func (g *group) document(ctx context.Context, op *storage.Op) error {
	name := string(op.Document.Key)
	if op.Conditional {
		revision, err := g.revision(ctx, name)
		if err != nil {
			return err
		}
		if revision != op.Expect {
			return refuse(storage.ErrRevision, "it is at %d, not at %d", revision, op.Expect)
		}
	}
	if op.Kind == storage.Delete {
		g.puts[name] = nil
	} else {
		g.puts[name] = &op.Document
	}
	return nil
}

// revision returns a document's revision within the transaction, or 0 if there is none.
func (g *group) revision(ctx context.Context, name string) (uint64, error) {
	if document, changed := g.puts[name]; changed {
		if document == nil {
			return 0, nil
		}
		return document.Revision, nil
	}
	var revision int64
	err := g.writer.first(ctx, g.store.texts.revision, []any{[]byte(name)}, &revision)
	if errors.Is(err, sql.ErrNoRows) {
		err = nil
	}
	return uint64(revision), err
}

// writeDocuments writes the queued documents. Their names also go to a separate table, so that a check can detect a
// missing one.
func (g *group) writeDocuments(ctx context.Context) error {
	texts := &g.store.texts
	var written []*storage.Document
	for _, name := range slices.Sorted(maps.Keys(g.puts)) {
		if document := g.puts[name]; document != nil {
			written = append(written, document)
			continue
		}
		for _, text := range []string{texts.deleteDocument, texts.deleteName} {
			if err := g.writer.exec(ctx, text, []byte(name)); err != nil {
				return err
			}
		}
	}
	err := texts.writeNames.insert(ctx, g.writer, len(written),
		func(i int, into []any) []any { return append(into, written[i].Key) }, nil)
	if err != nil {
		return err
	}
	return texts.writeDocuments.insert(ctx, g.writer, len(written), func(i int, into []any) []any {
		d := written[i]
		return append(into, d.Key, int64(d.Revision), notNull(d.Value), int64(d.Sum))
	}, func(i int) int { return len(written[i].Value) })
}

// Documents implements [storage.Applier].
func (s *Store) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	isEmptyRange := to != nil && bytes.Equal(from, to)
	if isEmptyRange && s.watch != nil && s.watch.followsPolls() {
		return nil, s.watch.poll()
	}
	if isEmptyRange && s.watch != nil { // the host tests the way to the database, which no locked table may block
		_, err := s.db.ExecContext(ctx, "SELECT 1")
		return nil, s.mapError("testing the connection", err)
	}
	text, args := s.texts.documents, []any{notNull(from), n}
	if to != nil {
		text, args = s.texts.documentsTo, []any{notNull(from), to, n}
	}
	ctx, release, err := s.acquireReader(ctx)
	if err != nil {
		return nil, s.failed("listing documents", err)
	}
	defer release()
	rows, err := s.query(ctx, text, args...)
	if err != nil {
		return nil, s.failed("listing documents", err)
	}
	defer rows.Close()
	var list []storage.Document
	for rows.Next() {
		document, err := scanDocument(rows.Rows)
		if err != nil {
			return nil, s.failed("listing documents", err)
		}
		if !document.Intact() {
			return list, &storage.DamageError{Damage: s.damagedDocument(&document)}
		}
		list = append(list, document)
	}
	return list, s.failed("listing documents", rows.Err())
}

func scanDocument(rows *sql.Rows) (storage.Document, error) {
	var (
		d          storage.Document
		key, value sql.RawBytes
		revision   int64
	)
	err := rows.Scan(&key, &revision, &value, &d.Sum)
	d.Key = bytes.Clone(key)
	d.Value = bytes.Clone(value)
	d.Revision = uint64(revision)
	return d, err
}
