package engine

import (
	"bytes"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/metalog"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// A snapshot of the metadata can be far larger than a replicated batch may be. A leader then writes it in parts, one
// per batch, and truncates the log with the last. Such a snapshot only repeats what the log before it says, so it is
// read only if it is the start of the log. That makes one harmless whose end was never committed.

// The subjects of the records of a snapshot in parts. Other metadata records have none.
var (
	firstSnapshotPart = []byte("first")
	laterSnapshotPart = []byte("later")
)

// maxUnsplitSnapshotEntries is the largest snapshot that a leader writes in one batch.
const maxUnsplitSnapshotEntries = maxReplicatedBatchBytes / maxMetadataEntryBytes

// splitsSnapshotLocked reports whether a metadata snapshot must be written by writeSnapshotLocked.
func (s *Stream) splitsSnapshotLocked() bool {
	return s.replica != nil && s.duplicates.Len()+s.deadlines.Len() > maxUnsplitSnapshotEntries
}

// writeSnapshotLocked submits a metadata snapshot in parts. All changes must have been submitted. See snapshotMetadata
// for upTo.
func (r *Replica) writeSnapshotLocked(upTo int64) {
	s := r.stream
	var snapshot metalog.Encoder
	s.snapshotMetadata(&snapshot, upTo)
	log, first := s.id.Log(layout.Metadata), s.metadata.lastRecord+1
	subject, left := firstSnapshotPart, snapshot.Len()
	for payload := range snapshot.Records {
		s.metadata.lastRecord++
		record := storage.Record{Seq: s.metadata.lastRecord, Subject: subject, Payload: payload}
		wb := s.writer.batchLocked()
		wb.continues = true // the snapshot may interrupt a request
		wb.addOps(storage.Op{Kind: storage.Append, Log: log, Records: []storage.Record{record}})
		subject = laterSnapshotPart
		left -= len(payload)
		if left == 0 {
			wb.addOps(storeio.TruncateBefore(log, first))
		}
		s.writer.submitLocked()
	}
}

// noteRecord accounts for a record that is read or followed, and reports whether it only repeats the earlier ones.
func (l *metadataLog) noteRecord(r *storage.Record) (repeats bool) {
	if len(r.Subject) == 0 {
		l.partBytes = 0
		l.partsRepeat = false
	} else if bytes.Equal(r.Subject, firstSnapshotPart) {
		l.partBytes = len(r.Payload)
		l.partsRepeat = l.bytes > 0
	} else {
		l.partBytes += len(r.Payload)
	}
	l.lastRecord = r.Seq
	l.bytes += len(r.Payload)
	return l.partsRepeat
}
