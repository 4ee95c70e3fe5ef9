package engine

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/commit"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/metalog"
	"github.com/trellismq/trellis/sdk/storage"
)

// writeBatch collects changes that the store will apply atomically, and the callbacks that wait for them. Stream.mu
// guards it until it is submitted. Write batches are pooled.
type writeBatch struct {
	stream *Stream
	entry  commit.Entry[*writeBatch, State]

	// Notified on completion:
	appends   []*Batch
	callbacks []func(error)

	// Changes to the message log:
	records     []storage.Record
	recordBytes int
	removed     []storage.Range // in order of removal until the batch is submitted
	erase       bool            // overwrite the removed messages

	// Changes to the other logs and to documents:
	metadata            metalog.Encoder
	changedSources      []string // names of the source offsets to log
	consumerRecord      []byte
	checkpointExtent    []storage.Record
	checkpointRecord    storage.Record
	createCheckpointLog bool
	occasion            checkpoint.Occasion
	extraOps            []storage.Op // applied last

	// Set by the trimmer:
	trim          bool  // shorten the consumer and checkpoint logs even if they are small
	expireIDsUpTo int64 // if not 0, snapshot the metadata without the message IDs up to this time

	// The batch need not be durable if lazy is set and confirmed is not.
	lazy      bool // see writer.submitLazilyLocked
	confirmed bool // a client waits for confirmation of an acknowledgement

	continues bool // the previous batch holds the first part of the same request
	// needsLeadership is set if a result depends on this replica still leading, even if the batch changes nothing.
	needsLeadership bool

	batch      storage.Batch
	logRecords []storage.Record    // backs the appends to the other logs
	done       func(error)         // the store's completion callback
	lend       func(commit func()) // see storage.Batch.Lend; called with the stream locked
}

func newWriteBatch(s *Stream) *writeBatch {
	wb, ok := s.engine.batchPool.Get().(*writeBatch)
	if !ok {
		wb = new(writeBatch)
		wb.done = func(err error) { wb.stream.writer.queue.Finish(&wb.entry, err) }
		wb.lend = func(commit func()) { wb.stream.writer.commitInTurnLocked(wb.entry.Turn, commit) }
	}
	wb.stream, wb.entry.Batch = s, wb
	return wb
}

// maxPooledCheckpointBytes is the largest checkpoint buffer that a pooled batch keeps.
const maxPooledCheckpointBytes = 64 << 10

// recycle returns the batch to the pool, with its buffers but without references to other memory.
func (wb *writeBatch) recycle() {
	pool, payload := &wb.stream.engine.batchPool, wb.checkpointRecord.Payload[:0]
	if cap(payload) > maxPooledCheckpointBytes {
		payload = nil
	}
	wb.metadata.Reset()
	*wb = writeBatch{
		appends: emptied(wb.appends), callbacks: emptied(wb.callbacks), records: emptied(wb.records),
		removed: wb.removed[:0], metadata: wb.metadata, consumerRecord: wb.consumerRecord[:0],
		checkpointRecord: storage.Record{Payload: payload}, extraOps: emptied(wb.extraOps),
		batch: storage.Batch{Ops: emptied(wb.batch.Ops)}, logRecords: emptied(wb.logRecords),
		done: wb.done, lend: wb.lend,
	}
	pool.Put(wb)
}

// emptied zeroes a slice and returns it with length 0.
func emptied[T any](s []T) []T {
	clear(s)
	return s[:0]
}

// onComplete registers a callback for the batch's result. It runs on the goroutine that calls Frontend.Settled.
func (wb *writeBatch) onComplete(callback func(error)) { wb.callbacks = append(wb.callbacks, callback) }

func (wb *writeBatch) addOps(ops ...storage.Op) { wb.extraOps = append(wb.extraOps, ops...) }

// addEmptyRecord makes the batch append a record that changes nothing, since no consumer has ID 0.
func (wb *writeBatch) addEmptyRecord() {
	wb.consumerRecord = ackstate.AppendSection(wb.consumerRecord, 0, nil)
}

func (wb *writeBatch) appendMessage(r storage.Record) {
	wb.records = append(wb.records, r)
	wb.recordBytes += r.Size()
}

func (wb *writeBatch) removeMessage(seq uint64) {
	if last := len(wb.removed) - 1; last >= 0 && wb.removed[last].Last+1 == seq {
		wb.removed[last].Last = seq
		return
	}
	wb.removed = append(wb.removed, storage.Range{First: seq, Last: seq})
}

// sortRemoved sorts the removed ranges, as the store requires. Those below the stream's first sequence are left to
// truncation, unless they must be erased.
func (wb *writeBatch) sortRemoved(first uint64) {
	if !wb.erase {
		wb.removed = slices.DeleteFunc(wb.removed, func(r storage.Range) bool { return r.Last < first })
	}
	sortRanges(wb.removed)
}

func sortRanges(ranges []storage.Range) {
	slices.SortFunc(ranges, func(a, b storage.Range) int { return cmp.Compare(a.First, b.First) })
}

// buildLocked assembles the storage batch, and assigns the sequences of its metadata and consumer records.
// previousFirst is the stream's first sequence before the batch.
func (wb *writeBatch) buildLocked(previousFirst uint64, durability storage.Durability) {
	s := wb.stream
	wb.batch = storage.Batch{Durability: durability, Ops: wb.batch.Ops}
	if len(wb.records) > 0 {
		op := wb.newOp(storage.Append, layout.Messages)
		op.Records, op.Compress = wb.records, s.settings.Compress
	}
	if len(wb.removed) > 0 {
		op := wb.newOp(storage.Remove, layout.Messages)
		op.Ranges, op.Erase = wb.removed, wb.erase
	}
	if s.state.First > previousFirst || s.truncationDue {
		wb.newOp(storage.TruncateBefore, layout.Messages).Seq = s.keptFrom()
		s.truncationDue = false
	}
	if wb.metadata.Len() > 0 {
		for payload := range wb.metadata.Records {
			s.metadata.lastRecord++
			wb.logRecords = append(wb.logRecords, storage.Record{Seq: s.metadata.lastRecord, Payload: payload})
		}
		wb.newOp(storage.Append, layout.Metadata).Records = wb.logRecords
	}
	if len(wb.consumerRecord) > 0 {
		wb.appendRecord(layout.Consumers, s.consumers.log.nextRecordLocked(wb.consumerRecord))
	}
	wb.finishOps()
}

// finishOps ends the storage batch with the operations that extend the checkpoint log, and the extra ones.
func (wb *writeBatch) finishOps() {
	if wb.createCheckpointLog {
		wb.batch.Ops = append(wb.batch.Ops, wb.stream.createLogOps(layout.Checkpoints)...)
	}
	if len(wb.checkpointExtent) > 0 {
		wb.newOp(storage.Append, layout.Checkpoints).Records = wb.checkpointExtent
	}
	if len(wb.checkpointRecord.Payload) > 0 {
		wb.appendRecord(layout.Checkpoints, wb.checkpointRecord)
	}
	wb.batch.Ops = append(wb.batch.Ops, wb.extraOps...)
}

// appendRecord adds the operation that appends one record to a log.
func (wb *writeBatch) appendRecord(log layout.Log, r storage.Record) {
	wb.logRecords = append(wb.logRecords, r)
	wb.newOp(storage.Append, log).Records = wb.logRecords[len(wb.logRecords)-1:]
}

// newOp adds an operation to the storage batch, for the caller to complete. Operations are large and batches are often
// built on new goroutines, whose stacks would have to grow for temporary copies.
func (wb *writeBatch) newOp(kind storage.OpKind, log layout.Log) *storage.Op {
	wb.batch.Ops = append(wb.batch.Ops, storage.Op{})
	op := &wb.batch.Ops[len(wb.batch.Ops)-1]
	op.Kind, op.Log = kind, wb.stream.id.Log(log)
	return op
}
