package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// Errors of transfers.
var (
	// ErrDiffers: what was written reads differently. It is never expected.
	ErrDiffers = errors.New("the copy differs from the original")
	// ErrExists: the target has it already, and would lose what it has.
	ErrExists = errors.New("it already exists")
)

// Target is an open store that is written to. Nobody else may write to what it gets meanwhile.
type Target struct {
	Store   storage.Store
	Opening storage.Opening
}

// Write submits operations as one batch and waits until it is durable.
func (t Target) Write(ctx context.Context, ops ...storage.Op) error {
	if len(ops) == 0 {
		return nil
	}
	l := newLoader(t.Store, t.Opening)
	if err := l.write(ops...); err != nil {
		return err
	}
	return l.flush(ctx)
}

// Progress tells how far a transfer has come.
type Progress struct {
	Log     string // at work: its label or identity; empty for documents
	Records uint64 // done, in all logs
	Of      uint64 // records there are
	Bytes   uint64 // done, as Record.Size
}

// Report is what a transfer has done.
type Report struct {
	Logs      []LogReport
	Records   uint64
	Bytes     uint64
	Documents uint64
	Digest    Digest // of the documents
}

// LogReport is what a transfer says of one log.
type LogReport struct {
	ID      storage.LogID
	Label   string
	Records uint64
	Digest  Digest
}

func (l *LogReport) title() string { return title(&storage.LogInfo{ID: l.ID, Label: l.Label}) }

// title is how a log is called in messages.
func title(l *storage.LogInfo) string {
	if l.Label != "" {
		return l.Label
	}
	return l.ID.String()
}

// find returns a log of a store, nil if there is none.
func find(ctx context.Context, s storage.Reader, id storage.LogID) (*storage.LogInfo, error) {
	list, err := s.Logs(ctx, id, 1)
	if err != nil || len(list) == 0 || list[0].ID != id {
		return nil, err
	}
	return &list[0], nil
}

// document returns a document of the target, nil if there is none.
func (l *loader) document(ctx context.Context, key []byte) (*storage.Document, error) {
	list, err := l.store.Documents(ctx, key, append(slices.Clone(key), 0), 1)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	return &list[0], nil
}

// put writes a document. It fails with ErrExists if the target has another that it does not replace.
func (l *loader) put(ctx context.Context, d *storage.Document, replaces func(there *storage.Document) bool) error {
	if lacks, err := l.lacks(ctx, d, replaces); !lacks {
		return err
	}
	return l.write(storage.Op{Kind: storage.Put, Document: *d})
}

// lacks tells whether put would write a document, or why it would fail.
func (l *loader) lacks(ctx context.Context, d *storage.Document, replaces func(there *storage.Document) bool) (bool, error) {
	there, err := l.document(ctx, d.Key)
	switch {
	case err != nil:
		return false, err
	case there != nil && there.Revision == d.Revision && bytes.Equal(there.Value, d.Value):
		return false, nil
	case there != nil && !replaces(there):
		return false, fmt.Errorf("document %q: %w", d.Key, ErrExists)
	}
	return true, nil
}
