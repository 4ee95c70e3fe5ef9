package transfer

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// findFinished returns a log of the target, or nil if there is none or an interrupted transfer has left it there.
func (l *loader) findFinished(ctx context.Context, id storage.LogID) (*storage.LogInfo, error) {
	existing, err := find(ctx, l.store, id)
	if err != nil || existing == nil {
		return nil, err
	}
	mark, err := l.document(ctx, store.UnfinishedKey(id))
	if err != nil || mark != nil {
		return nil, err
	}
	return existing, nil
}

// checkAbsent fails with ErrExists if the target has the log, unless an interrupted transfer left it there.
func (l *loader) checkAbsent(ctx context.Context, log *LogReport) error {
	existing, err := l.findFinished(ctx, log.ID)
	if err != nil || existing == nil {
		return err
	}
	return fmt.Errorf("log %s: %w", log.title(), ErrExists)
}

// writeVerified marks logs as unfinished, calls write, verifies the logs' digests, and removes the marks.
func (l *loader) writeVerified(ctx context.Context, logs []LogReport, write func() error) error {
	mark := storage.Op{Kind: storage.Put, Document: storage.Document{Revision: 1}}
	if err := l.updateMarks(ctx, mark, logs); err != nil {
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
	return l.updateMarks(ctx, storage.Op{Kind: storage.Delete}, logs)
}

// updateMarks applies op to the unfinished marks of all logs, atomically and durably.
func (l *loader) updateMarks(ctx context.Context, op storage.Op, logs []LogReport) error {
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
