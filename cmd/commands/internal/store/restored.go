package store

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// What only a replica has in a store; see the engine's package layout.
const (
	raftLogNumber      = 5
	replicaKeyPrefixes = "rkg" // the first letters of its documents' keys
)

func raftLog(id store.StreamID) storage.LogID { return storage.LogID(append(id[:], raftLogNumber)) }

// finishRestore prepares the restored streams for the next start. before is what the store held. A stream that the
// operator has taken back to an earlier state loses its high-water mark. One whose data was lost keeps it.
func (s *storeSet) finishRestore(
	ctx context.Context, out io.Writer, in *store.Store, before messageLogs, report *transfer.Report,
) error {
	if err := in.EndIncarnation(ctx); err != nil {
		return err
	}
	if err := s.recordLocations(in, report); err != nil {
		return err
	}
	if err := s.removeReplicaState(ctx, in, before, report); err != nil {
		return err
	}
	after, err := messageLogsOf(ctx, in)
	if err != nil {
		return err
	}
	marks, setAside := s.marks(), s.setAside(in.Name())
	for _, l := range report.Logs {
		id := store.StreamOfLog(l.ID)
		if l.ID != id.MessageLog() {
			continue
		}
		previous, held := before[id]
		wasLost := !held || setAside[id] || previous.hasLosses
		othersKeepMark := configured.Replicated(s.options) && !after[id].replicated
		if !wasLost && !othersKeepMark && previous.Last > after[id].Last {
			marks.Forget(id)
		}
		if mark := marks.Get(id).Last; after[id].Last < mark {
			fmt.Fprintln(out, "the backup", after[id].describeGap(mark, after.title(id)))
		}
		// A consumer that the backup lacks shows that a log is older than an interrupted restore.
		hadStream := held && !setAside[id] && (!previous.unfinished || s.hasDeletedConsumer(id))
		if err := s.noteRestore(id, hadStream); err != nil {
			return err
		}
	}
	return marks.Save(marks.Unsaved())
}

// removeReplicaState deletes the replicas that would hide the unreplicated streams of a backup. In a cluster, those are
// the empty ones that stood in for streams that were set aside. Any other replica there catches up with its group.
func (s *storeSet) removeReplicaState(
	ctx context.Context, in *store.Store, before messageLogs, report *transfer.Report,
) error {
	restored := make(map[storage.LogID]bool)
	for _, l := range report.Logs {
		restored[l.ID] = true
	}
	replaced, setAside := make(streamSet), s.setAside(in.Name())
	for _, l := range report.Logs {
		id := store.StreamOfLog(l.ID)
		if l.ID != id.MessageLog() || restored[raftLog(id)] {
			continue
		}
		if setAside[id] || before[id].replicated && !configured.Replicated(s.options) {
			replaced[id] = true
		}
	}
	if len(replaced) == 0 {
		return nil
	}
	ops := make(map[store.StreamID][]storage.Op)
	reader, _ := in.Session()
	err := storage.EachDocument(ctx, reader, func(d *storage.Document) error {
		id, ofStream := store.StreamOfDocument(d.Key)
		if ofStream && replaced[id] && bytes.ContainsAny(d.Key[:1], replicaKeyPrefixes) {
			document := storage.Document{Key: slices.Clone(d.Key)}
			ops[id] = append(ops[id], storage.Op{Kind: storage.Delete, Document: document})
		}
		return nil
	})
	if err != nil {
		return err
	}
	err = storage.EachLog(ctx, reader, func(l *storage.LogInfo) error {
		if id := store.StreamOfLog(l.ID); replaced[id] && l.ID == raftLog(id) {
			ops[id] = append(ops[id], storage.Op{Kind: storage.Drop, Log: l.ID})
		}
		return nil
	})
	if err != nil {
		return err
	}
	for id := range replaced {
		to, err := newTarget(in)
		if err != nil {
			return err
		}
		if err := to.Write(ctx, ops[id]...); err != nil {
			return err
		}
		if err := s.catalogue.Forget(raftLog(id)); err != nil {
			return err
		}
	}
	return nil
}
