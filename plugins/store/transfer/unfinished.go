package transfer

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// vacant fails with ErrExists if the target has a log, unless that is what an interrupted transfer has left.
func (l *loader) vacant(ctx context.Context, log *LogReport) error {
	there, err := find(ctx, l.store, log.ID)
	if err != nil || there == nil {
		return err
	}
	mark, err := l.document(ctx, store.UnfinishedKey(log.ID))
	if err != nil || mark != nil {
		return err
	}
	return fmt.Errorf("log %s: %w", log.title(), ErrExists)
}

// guarded has logs marked as unfinished from before they are written until they read as they should.
func (l *loader) guarded(ctx context.Context, logs []LogReport, write func() error) error {
	if err := l.marks(ctx, storage.Op{Kind: storage.Put, Document: storage.Document{Revision: 1}}, logs); err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	if err := l.flush(ctx); err != nil {
		return err
	}
	for _, log := range logs {
		got, err := LogDigest(ctx, l.store, log.ID, 0)
		if err == nil && got != log.Digest {
			err = ErrDiffers
		}
		if err != nil {
			return fmt.Errorf("log %s: %w", log.title(), err)
		}
	}
	return l.marks(ctx, storage.Op{Kind: storage.Delete}, logs)
}

// marks does the same to the marks of all logs, at once and durably.
func (l *loader) marks(ctx context.Context, op storage.Op, logs []LogReport) error {
	if len(logs) == 0 {
		return nil
	}
	ops := make([]storage.Op, len(logs))
	for i := range logs {
		op.Document.Key = store.UnfinishedKey(logs[i].ID)
		ops[i] = op
	}
	if err := l.write(ops...); err != nil {
		return err
	}
	return l.flush(ctx)
}
