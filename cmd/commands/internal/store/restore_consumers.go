package store

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/setaside"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file deals with the consumers that a restored stream has got since its backup.

// consumerKeyPrefix begins the keys of consumers' documents; see the engine's package layout.
const consumerKeyPrefix = "c/"

// restorePart writes the backup of one store, and notes the consumers that this deletes.
func (s *storeSet) restorePart(
	ctx context.Context, backup storeBackup, to transfer.Target, replace bool, progress *bar,
) error {
	written, err := transfer.Restore(ctx, backup.content(), to, replace, progress.show)
	if err != nil {
		return err
	}
	s.deletedConsumers = append(s.deletedConsumers, written.DeletedConsumers...)
	return nil
}

// noteRestore tells the server's cluster that a backup has replaced a stream. If the server still had the stream, the
// operator wants it as it was, and the cluster does not add the consumers that it has recorded since.
func (s *storeSet) noteRestore(id store.StreamID, hadStream bool) error {
	if !configured.Replicated(s.options) {
		return nil
	}
	note, kind := setaside.RestoreNote(id), setaside.RewoundStore
	switch earlier, _ := s.catalogue.Where(note); {
	case !hadStream:
		kind = setaside.RestoredStore
	case earlier == setaside.RestoredStore && !s.hasDeletedConsumer(id):
		kind = earlier // the restore of a lost stream is repeated, and has only found its own result
	}
	return s.catalogue.Place(note, kind, "")
}

// hasDeletedConsumer reports whether the restore has deleted a consumer of a stream.
func (s *storeSet) hasDeletedConsumer(id store.StreamID) bool {
	return slices.ContainsFunc(s.deletedConsumers, streamSet{id: true}.hasDocument)
}

// noteMovedStream is called before the deletions of a stream's copy that the backup may have replaced in another store.
func (r *restoration) noteMovedStream(ctx context.Context, id store.StreamID, deletions []storage.Op) error {
	part, _ := backedUpStream(r.parts, id)
	if part == nil {
		return nil // the backup has another stream of that name
	}
	for _, op := range deletions {
		if !bytes.HasPrefix(op.Document.Key, []byte(consumerKeyPrefix)) {
			continue
		}
		restored, err := documentOf(ctx, r.Store(part.into.Name), op.Document.Key)
		if err != nil {
			return err
		}
		if restored == nil {
			r.deletedConsumers = append(r.deletedConsumers, op.Document.Key)
		}
	}
	return r.noteRestore(id, true)
}

// backedUpStream returns a JetStream stream of a backup with its part, or nil for both.
func backedUpStream(parts []restoredPart, id store.StreamID) (*restoredPart, *serverbackup.Stream) {
	for i, part := range parts {
		if at := slices.IndexFunc(part.Streams, func(s serverbackup.Stream) bool { return s.ID == id }); at >= 0 {
			return &parts[i], &part.Streams[at]
		}
	}
	return nil, nil
}

// reportDeletedConsumers names the consumers that the restore has deleted.
func (s *storeSet) reportDeletedConsumers(out io.Writer, parts []restoredPart) {
	for _, key := range s.deletedConsumers {
		id, _ := store.StreamOfDocument(key)
		_, name, _ := bytes.Cut(key[len(consumerKeyPrefix):], []byte("/"))
		title, remark := "log "+printable.Line(logTitle(parts, id.MessageLog())), ""
		if _, stream := backedUpStream(parts, id); stream != nil {
			title = streamTitle(*stream)
			if stream.IsReplica && configured.Replicated(s.options) {
				remark = ". It comes back unless you restore all servers of the stream"
			}
		}
		fmt.Fprintf(out, "deleted consumer %q of %s, because the backup lacks it%s\n", name, title, remark)
	}
}

// logTitle returns the label that a log has in a backup, or else its ID.
func logTitle(parts []restoredPart, id storage.LogID) string {
	for _, part := range parts {
		for _, l := range part.Logs {
			if l.ID == id && l.Label != "" {
				return l.Label
			}
		}
	}
	return id.String()
}
