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
	// ErrDiffers means that a copy failed verification. It should never occur.
	ErrDiffers = errors.New("the copy differs from the original")
	// ErrExists means that the transfer would overwrite data in the target.
	ErrExists = errors.New("it already exists")
)

// Target is an open store that a transfer writes to. Nothing else may write the same logs or documents meanwhile.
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

// Progress is the progress of a transfer.
type Progress struct {
	Log     string // label or ID of the current log; empty while documents are copied
	Records uint64 // records transferred, in all logs
	Of      uint64 // total number of records
	Bytes   uint64 // bytes transferred, measured by Record.Size
}

// Report summarizes a transfer.
type Report struct {
	Logs      []LogReport
	Records   uint64
	Bytes     uint64
	Documents uint64
	Digest    Digest // of the documents
	// DeletedConsumers has the keys of the consumers' documents that [Restore] has deleted.
	DeletedConsumers [][]byte
}

// LogReport summarizes the transfer of one log.
type LogReport struct {
	ID      storage.LogID
	Label   string
	Records uint64
	Digest  Digest
}

func (l *LogReport) title() string { return title(&storage.LogInfo{ID: l.ID, Label: l.Label}) }

// title returns a log's name for messages: its label, or else its ID.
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

// put writes a document unless the target already has it. It fails with ErrExists if the target has a different one for
// which replaces returns false.
func (l *loader) put(ctx context.Context, d *storage.Document, replaces func(existing *storage.Document) bool) error {
	if needed, err := l.needsPut(ctx, d, replaces); !needed {
		return err
	}
	return l.write(storage.Op{Kind: storage.Put, Document: *d})
}

// needsPut reports whether put would write a document, or returns the error that put would return.
func (l *loader) needsPut(
	ctx context.Context, d *storage.Document, replaces func(existing *storage.Document) bool,
) (bool, error) {
	existing, err := l.document(ctx, d.Key)
	switch {
	case err != nil:
		return false, err
	case existing != nil && existing.Revision == d.Revision && bytes.Equal(existing.Value, d.Value):
		return false, nil
	case existing != nil && !replaces(existing):
		return false, fmt.Errorf("document %q: %w", d.Key, ErrExists)
	}
	return true, nil
}
