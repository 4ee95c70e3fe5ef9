package engine

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/dedup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ttl"
	"github.com/trellismq/trellis/sdk/storage"
)

// Follow applies a committed write batch of the leader to memory. The caller must write ops and then private to the
// store in one batch, and call written with the result; until then lookups wait for the new messages. If the batch does
// not fit the replica's state, Follow fails with ErrIncomplete.
func (r *Replica) Follow(ops []storage.Op) (private []storage.Op, written func(error), err error) {
	s, w := r.stream, &r.stream.writer
	s.placeCheckpointsEarly()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := r.followableLocked(); err != nil {
		return nil, nil, err
	}
	wb := newWriteBatch(s)
	if err := (&follower{Replica: r, wb: wb}).apply(ops); err != nil {
		return nil, nil, r.failLocked(cmp.Or(s.index.Err(), err))
	}
	wb.sortRemoved(s.state.First)
	s.coverEarlyLocked()
	s.checkpoints.extendLocked(wb)
	if err := s.index.Err(); err != nil {
		return nil, nil, r.failLocked(err)
	}
	wb.finishOps()
	if s.state.Bytes != w.submitted.Bytes {
		s.frontend.Shrunk(int64(s.state.Bytes))
	}
	w.submitted = s.state
	wb.entry.State = s.state
	w.serial = w.queue.Push(&wb.entry)
	w.lastAccepted = w.serial
	return wb.batch.Ops, wb.done, nil
}

// follower applies one batch. It exists only while the stream is locked.
type follower struct {
	*Replica
	wb               *writeBatch // collects the removals for the checkpoint log
	metadataSnapshot bool        // the batch replaces the metadata log
	check            *storage.Document
}

// apply works in the order of a restart: the documents say how to read the logs.
func (f *follower) apply(ops []storage.Op) error {
	s := f.stream
	for i := range ops {
		if op := &ops[i]; op.Kind == storage.Put || op.Kind == storage.Delete {
			if err := f.applyDocument(op); err != nil {
				return err
			}
		} else if op.Kind == storage.TruncateBefore && op.Log == s.id.Log(layout.Metadata) {
			f.beginMetadataSnapshot(op.Seq)
		}
	}
	for i := range ops {
		if op := &ops[truncationFirst(ops, i)]; op.Kind != storage.Put && op.Kind != storage.Delete {
			if err := f.applyToLog(op); err != nil {
				return err
			}
		}
	}
	if s.state.Messages == 0 {
		s.state.First = s.state.Last + 1
	}
	if f.metadataSnapshot {
		s.metadata.bytes = cmp.Or(s.metadata.partBytes, s.metadata.bytes)
		s.metadata.snapshotBytes = s.metadata.bytes
	}
	s.duplicates.Expire(s.windowStart(s.state.LastTime))
	s.deadlines.Compact(s.index)
	if f.check != nil {
		f.wb.occasion = checkpoint.Upkeep // a follower has no trimmer, and a check follows every change
		return f.checker.followLocked(f.check)
	}
	return nil
}

// truncationFirst returns which operation to apply in the ith place. A removal swaps places with the truncation that
// follows it: the leader has removed the oldest messages first, which is the cheapest order for the index.
func truncationFirst(ops []storage.Op, i int) int {
	swaps := func(i int) bool {
		return i >= 0 && i+1 < len(ops) && ops[i].Kind == storage.Remove &&
			ops[i+1].Kind == storage.TruncateBefore && ops[i].Log == ops[i+1].Log
	}
	switch {
	case swaps(i):
		return i + 1
	case swaps(i - 1):
		return i - 1
	}
	return i
}

// beginMetadataSnapshot handles the truncation of the metadata log before a record. If this batch has that record, it
// has the whole snapshot, which replaces what the follower knows. Otherwise it ends a snapshot in parts.
func (f *follower) beginMetadataSnapshot(first uint64) {
	s := f.stream
	f.metadataSnapshot = true
	if first > s.metadata.lastRecord {
		s.metadata.bytes = 0
		s.duplicates = dedup.NewWindow(s.id)
		s.deadlines = ttl.New()
		s.sourceOffsets = make(sourceOffsets)
	}
}

func (f *follower) applyDocument(op *storage.Op) error {
	s := f.stream
	cs := &f.stream.consumers
	put := op.Kind == storage.Put
	d := &storage.Document{ // a copy, since the operation shares its memory with the whole batch
		Key: slices.Clone(op.Document.Key), Value: slices.Clone(op.Document.Value), Revision: op.Document.Revision,
	}
	name, isConsumer := bytes.CutPrefix(d.Key, s.id.ConsumerKey(""))
	switch {
	case isConsumer:
		c := cs.byName[string(name)]
		if c != nil {
			delete(f.consumers, c.stored.id)
		}
		if put {
			return f.putConsumer(d, c)
		}
		if c != nil {
			c.closeLocked()
		}
	case put && bytes.Equal(d.Key, s.id.ReplicaKey()):
		return s.applyDocument(s, d)
	case put && bytes.Equal(d.Key, s.id.CheckKey()):
		f.check = d
	default:
		return fmt.Errorf("unexpected operation: %v document %q", op.Kind, d.Key)
	}
	return nil
}

// putConsumer creates a consumer, or updates an existing one. The batch also has the consumer's snapshot.
func (f *follower) putConsumer(d *storage.Document, existing *Consumer) error {
	cs := &f.stream.consumers
	var previous map[string]*Consumer
	if existing != nil {
		cs.removeLocked(existing)
		previous = map[string]*Consumer{existing.name: existing}
	}
	c, err := cs.loadDocumentLocked(d, previous)
	if err == nil {
		f.consumers[c.stored.id] = c
	}
	return err
}

func (f *follower) applyToLog(op *storage.Op) error {
	s := f.stream
	id, log := layout.SplitLogID(op.Log)
	switch {
	case id != s.id:
	case log == layout.Messages:
		return f.applyToMessages(op)
	case log != layout.Metadata && log != layout.Consumers:
	case op.Kind == storage.TruncateBefore:
		return nil
	case op.Kind == storage.Append:
		for i := range op.Records {
			if err := f.replayRecord(log, &op.Records[i]); err != nil {
				return err
			}
		}
		return nil
	}
	return fmt.Errorf("unexpected operation: %v log %v", op.Kind, op.Log)
}

func (f *follower) replayRecord(log layout.Log, r *storage.Record) error {
	if log == layout.Metadata {
		return f.stream.replayMetadataRecord(r)
	}
	return f.stream.consumers.log.replayRecordLocked(r, f.consumers, (*Consumer).followLocked)
}

func (f *follower) applyToMessages(op *storage.Op) error {
	s := f.stream
	s.evictor.forgetLocked()
	switch op.Kind {
	case storage.Append:
		for i := range op.Records {
			r := &op.Records[i]
			if r.Seq <= s.state.Last || r.Seq > layout.MaxSequence {
				return fmt.Errorf("message %d arrived after message %d", r.Seq, s.state.Last)
			}
			s.addMessage(r, sizeOf(r))
		}
		s.lastID = s.lastID[:0] // if the last message has an ID, the batch's metadata says so
		return nil
	case storage.Remove:
		for _, r := range op.Ranges {
			s.unindexed.Remove(r)
			for seq := s.index.Next(r.First, nil); seq != 0 && seq <= r.Last; seq = s.index.Next(seq+1, nil) {
				s.removeMessage(seq)
				f.wb.removeMessage(seq)
			}
		}
		if op.Erase {
			s.reader.dropValuesLocked()
		}
	case storage.TruncateBefore:
		s.removeUnindexedBefore(op.Seq)
		if op.Seq <= s.state.First {
			return nil
		}
		if op.Seq > layout.MaxSequence+1 {
			return fmt.Errorf("truncation before %d: %w", op.Seq, ErrOutOfRange)
		}
		s.state.Last = max(s.state.Last, op.Seq-1)
		s.removeBefore(op.Seq)
	default:
		return fmt.Errorf("unexpected operation: %v log %v", op.Kind, op.Log)
	}
	return nil
}
