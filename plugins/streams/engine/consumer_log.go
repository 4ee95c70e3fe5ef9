package engine

import (
	"container/list"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// The oldest snapshot is rewritten when the log after it exceeds both of the first two limits.
const (
	minConsumerLogBytes      = 256 << 10
	consumerLogAmplification = 4        // times the size of all snapshots
	snapshotBytesPerBatch    = 64 << 10 // a write batch takes no further snapshot once it has this many bytes of them
)

// consumerLog writes the changes of all stored consumers of a stream to one log, with one record per write batch. To
// keep the log short, consumers take turns writing a snapshot, and the records before the oldest snapshot are
// truncated.
type consumerLog struct {
	stream     *Stream
	lastID     uint64 // highest consumer ID assigned
	lastRecord uint64
	written    uint64      // bytes appended since the log was loaded, plus its size then
	start      uint64      // the value of written where the log was last truncated
	liveBytes  uint64      // total size of the consumers' latest snapshots
	byAge      list.List   // of *Consumer, the one with the oldest snapshot first
	dirty      []*Consumer // those with changes that are in no write batch yet

	// Ordered consumers with changes that no write batch takes before the timer fires.
	postponed     consumerGroup
	progressTimer clock.Timer
}

// storedConsumer is a consumer's state in the store.
type storedConsumer struct {
	id       uint64 // in the consumer log
	revision uint64 // of its document
	document storedDocument
	changes  ackstate.Changes // not in a write batch yet
	dirty    bool             // it is in consumerLog.dirty

	// For an ordered consumer:
	postponed    bool   // it is in consumerLog.postponed
	hasDelivered bool   // the last written position is past the first delivery
	selectedTo   uint64 // see consumerDocument.SelectedTo

	// The latest snapshot:
	record uint64        // sequence of the record that has it
	offset uint64        // consumerLog.written at its end
	bytes  uint64        // its size
	age    *list.Element // in consumerLog.byAge
}

// storedLocked yields the stored consumers.
func (l *consumerLog) storedLocked(yield func(*Consumer) bool) {
	for e := l.byAge.Front(); e != nil && yield(e.Value.(*Consumer)); e = e.Next() {
	}
}

// markDirtyLocked schedules the write of a consumer's changes, if it has any.
func (l *consumerLog) markDirtyLocked(c *Consumer) {
	if c.postponesLocked() && !c.stored.changes.Empty() {
		l.postponeLocked(c)
	} else {
		l.addDirtyLocked(c)
	}
}

func (l *consumerLog) addDirtyLocked(c *Consumer) {
	if !c.stored.dirty && !c.stored.changes.Empty() {
		c.stored.dirty = true
		l.dirty = append(l.dirty, c)
		l.stream.writer.flushLaterLocked()
	}
}

// collectLocked moves the changes of all dirty consumers into a write batch.
func (l *consumerLog) collectLocked(wb *writeBatch) {
	if len(l.dirty) == 0 && !wb.trim {
		return
	}
	for _, c := range l.dirty {
		if !c.deleted && !c.stored.changes.Empty() {
			l.appendLocked(wb, c, c.stored.changes.Bytes())
		}
		c.stored.changes.Reset()
		c.stored.dirty = false
	}
	l.dirty = emptied(l.dirty)
	l.compactLocked(wb)
}

// appendLocked adds a section to the write batch's record, and returns its size.
func (l *consumerLog) appendLocked(wb *writeBatch, c *Consumer, encoded []byte) uint64 {
	before := len(wb.consumerRecord)
	wb.consumerRecord = ackstate.AppendSection(wb.consumerRecord, c.stored.id, encoded)
	size := uint64(len(wb.consumerRecord) - before)
	l.written += size
	c.stored.hasDelivered = c.acks.Delivered().Consumer > 0
	return size
}

// limitLocked returns the size above which the log is compacted, which is at least minBytes.
func (l *consumerLog) limitLocked(minBytes uint64) uint64 {
	return max(minBytes, consumerLogAmplification*l.liveBytes)
}

func (l *consumerLog) tooLongLocked(minBytes uint64) bool {
	return l.written-l.start > l.limitLocked(minBytes)
}

// compactLocked rewrites the oldest snapshots if the log is too long, and truncates it.
func (l *consumerLog) compactLocked(wb *writeBatch) {
	minBytes := uint64(minConsumerLogBytes)
	if wb.trim {
		minBytes = trimmedLogBytes
	}
	if !l.tooLongLocked(minBytes) {
		return
	}
	for before := l.written; l.byAge.Len() > 0; {
		oldest := l.byAge.Front().Value.(*Consumer)
		if l.written-oldest.stored.offset <= l.limitLocked(minBytes) || l.written-before >= snapshotBytesPerBatch {
			l.truncateLocked(wb, oldest.stored.record, oldest.stored.offset)
			return
		}
		l.snapshotLocked(wb, oldest)
	}
	// No consumer is left. An empty record remains, because loading takes the log's next sequence from the last one.
	wb.consumerRecord = ackstate.AppendSection(wb.consumerRecord, 0, nil)
	l.truncateLocked(wb, l.lastRecord+1, l.written)
}

func (l *consumerLog) truncateLocked(wb *writeBatch, record, offset uint64) {
	wb.addOps(storeio.TruncateBefore(l.stream.id.Log(layout.Consumers), record))
	l.start = offset
}

// snapshotLocked writes a snapshot of a stored consumer, which supersedes its unwritten changes.
func (l *consumerLog) snapshotLocked(wb *writeBatch, c *Consumer) {
	c.stored.changes.Reset()
	l.noteSnapshotLocked(c, l.lastRecord+1, l.appendLocked(wb, c, c.acks.Snapshot()))
}

// noteSnapshotLocked records that the log ends with a consumer's snapshot of some bytes.
func (l *consumerLog) noteSnapshotLocked(c *Consumer, record, bytes uint64) {
	st := &c.stored
	l.liveBytes += bytes - st.bytes
	st.record, st.offset, st.bytes = record, l.written, bytes
	if st.age == nil {
		st.age = l.byAge.PushBack(c)
	} else {
		l.byAge.MoveToBack(st.age)
	}
}

// saveLocked adds a consumer's snapshot and document to a write batch.
func (l *consumerLog) saveLocked(wb *writeBatch, c *Consumer) {
	c.setImpliedSelectionLocked(c.impliedSelectionLocked())
	l.snapshotLocked(wb, c)
	c.reasons.prune(c.acks)
	st := &c.stored
	st.revision++
	document := consumerDocument{
		st.id, st.record, c.created, c.settings, c.config, st.selectedTo, c.missed.stored(), c.reasons.bySequences,
	}
	c.missed.unsaved = false
	c.reasons.unsaved = false
	wb.putDocument(l.stream.id.ConsumerKey(c.name), document, st.revision, &st.document)
}

// forgetLocked stops keeping the records of a deleted consumer.
func (l *consumerLog) forgetLocked(c *Consumer) {
	delete(l.postponed, c)
	c.stored.postponed = false
	if st := &c.stored; st.age != nil {
		l.byAge.Remove(st.age)
		l.liveBytes -= st.bytes
		st.age, st.bytes = nil, 0
	}
}

// nextRecordLocked assigns the next sequence of the log to a payload.
func (l *consumerLog) nextRecordLocked(payload []byte) storage.Record {
	l.lastRecord++
	return storage.Record{Seq: l.lastRecord, Payload: payload}
}
