package transfer

import (
	"context"
	"io"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// RestoreNewer adds the backup of a store to the files of its damaged predecessor, which were put back. It replaces
// what both have, except for the streams that it returns as kept: those in setAside, and those that have later messages
// in the target. Internal use: only the store commands need it.
func RestoreNewer(
	ctx context.Context, from io.ReadSeeker, to Target, setAside []store.StreamID, progress func(Progress),
) (report *Report, kept []store.StreamID, err error) {
	saved := &messageLogs{}
	checking := &scan{sink: saved}
	if err := checking.run(ctx, from); err != nil {
		return nil, nil, err
	}
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return nil, nil, err
	}
	loader := newLoader(to.Store, to.Opening)
	awaited := newStreamSet(setAside)
	var replaced []store.StreamID
	for _, l := range saved.logs {
		id := store.StreamOfLog(l.ID)
		existing, err := loader.findFinished(ctx, l.ID)
		switch {
		case err != nil:
			return nil, nil, err
		case existing != nil && (awaited[id] || existing.Last > l.Last):
			kept = append(kept, id)
		default:
			replaced = append(replaced, id)
		}
	}
	deletions, err := newStreamSet(replaced).deletions(ctx, to.Store)
	if err != nil {
		return nil, nil, err
	}

	skipped := newStreamSet(kept)
	isSkipped := func(l LogReport) bool { return skipped.hasLog(l.ID) }
	report = &Report{Logs: slices.DeleteFunc(checking.report.Logs, isSkipped)}
	filter := streamFilter{next: &restore{loader: loader, replace: true}, skipped: skipped, report: report}
	return report, kept, loader.writeVerified(ctx, report.Logs, func() error {
		// An older copy may have consumers that were deleted since.
		for _, op := range deletions {
			if err := loader.write(op); err != nil {
				return err
			}
		}
		if err := loader.flush(ctx); err != nil {
			return err
		}
		writing := &scan{sink: filter, onProgress: progress, total: checking.report.Records}
		return writing.run(ctx, from)
	})
}

type streamSet map[store.StreamID]bool

func newStreamSet(ids []store.StreamID) streamSet {
	set := make(streamSet, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

func (s streamSet) hasLog(id storage.LogID) bool { return s[store.StreamOfLog(id)] }

func (s streamSet) hasDocument(key []byte) bool {
	id, ok := store.StreamOfDocument(key)
	return ok && s[id]
}

// deletions returns the operations that delete all documents and logs of the streams from a store.
func (s streamSet) deletions(ctx context.Context, in storage.Reader) (ops []storage.Op, err error) {
	err = storage.EachDocument(ctx, in, func(d *storage.Document) error {
		if s.hasDocument(d.Key) {
			ops = append(ops, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: slices.Clone(d.Key)}})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = storage.EachLog(ctx, in, func(l *storage.LogInfo) error {
		if s.hasLog(l.ID) {
			ops = append(ops, storage.Op{Kind: storage.Drop, Log: l.ID})
		}
		return nil
	})
	return ops, err
}

// messageLogs is a sink that lists the message logs of a backup.
type messageLogs struct{ logs []storage.LogInfo }

func (m *messageLogs) begin(_ context.Context, l *storage.LogInfo) error {
	if l.ID == store.StreamOfLog(l.ID).MessageLog() {
		m.logs = append(m.logs, *l)
	}
	return nil
}

func (*messageLogs) records(storage.LogID, []storage.Record) error     { return nil }
func (*messageLogs) end(*storage.LogInfo, uint64) error                { return nil }
func (*messageLogs) document(context.Context, *storage.Document) error { return nil }

// streamFilter is a sink that skips some streams, and counts what it passes on.
type streamFilter struct {
	next    sink
	skipped streamSet
	report  *Report
}

func (f streamFilter) begin(ctx context.Context, l *storage.LogInfo) error {
	if f.skipped.hasLog(l.ID) {
		return nil
	}
	return f.next.begin(ctx, l)
}

func (f streamFilter) records(log storage.LogID, records []storage.Record) error {
	if f.skipped.hasLog(log) {
		return nil
	}
	f.report.Records += uint64(len(records))
	for i := range records {
		f.report.Bytes += uint64(records[i].Size())
	}
	return f.next.records(log, records)
}

func (f streamFilter) end(l *storage.LogInfo, lastWritten uint64) error {
	if f.skipped.hasLog(l.ID) {
		return nil
	}
	return f.next.end(l, lastWritten)
}

func (f streamFilter) document(ctx context.Context, d *storage.Document) error {
	if f.skipped.hasDocument(d.Key) {
		return nil
	}
	f.report.Documents++
	return f.next.document(ctx, d)
}
