package engine

import (
	"bytes"
	"context"
	"fmt"
	"maps"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// consumerData is what a store has of a stream's consumers.
type consumerData struct {
	documents []storage.Document
	listErr   error
	records   []storage.Record // of the consumer log, as far as it could be read
	readErr   error
}

// read fetches the input of loadLocked, without the stream's lock. The stream must not write meanwhile.
func (cs *consumerSet) read(ctx context.Context) *consumerData {
	s, data := cs.stream, new(consumerData)
	data.documents, data.listErr = storeio.Documents(ctx, &s.store, s.id.ConsumerKey(""))
	if data.listErr != nil {
		return data
	}
	data.readErr = s.eachRecord(ctx, layout.Consumers, 1, func(r *storage.Record) error {
		data.records = append(data.records, storage.Record{Seq: r.Seq, Payload: bytes.Clone(r.Payload)})
		return nil
	})
	return data
}

// loadLocked replaces the state of the stored consumers with what the store has. Existing Consumer values stay valid,
// and volatile consumers keep their state. The index must be loaded already. If the data is incomplete, it loads what
// there is, and fails.
func (cs *consumerSet) loadLocked(data *consumerData) error {
	s, documents := cs.stream, data.documents
	if data.listErr != nil {
		return fmt.Errorf("listing consumers: %w", data.listErr)
	}
	previous := maps.Clone(cs.byName)
	for _, c := range previous {
		cs.removeLocked(c)
		cs.log.forgetLocked(c)
		c.setChargeLocked(0) // replaying charges it again
	}
	cs.log.dirty, cs.log.written, cs.log.start, cs.refiltered = nil, 0, 0, nil
	byID := make(map[uint64]*Consumer, len(documents))
	for i := range documents {
		c, err := cs.loadDocumentLocked(&documents[i], previous)
		if err != nil {
			return err
		}
		delete(previous, c.name)
		byID[c.stored.id] = c
	}
	for _, c := range previous {
		if cs.addLocked(c); !c.settings.Volatile {
			c.closeLocked() // its creation was not committed
		}
	}
	if err := cs.log.replayLocked(data, byID); err != nil {
		return err
	}
	if s.replica == nil { // a replica changes nothing until it leads
		cs.reconcileLocked()
	}
	return nil
}

// reconcileLocked makes the consumers and the messages fit each other, after either was loaded.
func (cs *consumerSet) reconcileLocked() {
	for _, c := range cs.byName {
		c.reconcileLocked()
	}
	cs.stream.repeatPurgesLocked()
	// This removes the messages that only lost volatile consumers held.
	cs.sweepLocked(max(cs.stream.state.First, cs.stream.rescuedTo+1), ">")
}

// loadDocumentLocked adds the consumer of a document with an empty state. It reuses a stored consumer of that name.
func (cs *consumerSet) loadDocumentLocked(d *storage.Document, previous map[string]*Consumer) (*Consumer, error) {
	document, err := decodeDocument[consumerDocument](d)
	if err != nil {
		return nil, err
	}
	name := string(bytes.TrimPrefix(d.Key, cs.stream.id.ConsumerKey("")))
	c := previous[name]
	if c == nil || c.settings.Volatile {
		c = newConsumer(cs.stream, name)
	}
	if !c.created.Equal(document.Created) { // Created reads it without the lock
		c.created = document.Created
	}
	c.settings, c.config = document.Settings, document.Config
	c.rebuildFilterLocked()
	c.remaining.valid = false
	c.acks = ackstate.New(c.settings.policy(), 1)
	c.missed = missedMessages{set: document.Missed}
	c.reasons = terminationReasons{bySequences: document.Reasons}
	st := &c.stored
	st.id, st.revision, st.changes, st.dirty = document.ID, d.Revision, ackstate.Changes{}, false
	st.hasDelivered = false
	c.setImpliedSelectionLocked(document.SelectedTo)
	st.document.Store(d)
	cs.log.lastID = max(cs.log.lastID, st.id)
	cs.log.noteSnapshotLocked(c, document.FirstRecord, 0)
	cs.addLocked(c)
	return c, nil
}

// replayLocked applies the log to the consumers, which are given by ID.
func (l *consumerLog) replayLocked(data *consumerData, byID map[uint64]*Consumer) error {
	for i := range data.records {
		if err := l.replayRecordLocked(&data.records[i], byID, (*Consumer).replayLocked); err != nil {
			return err
		}
	}
	return data.readErr
}

// replayRecordLocked applies one record. The changes of a consumer count from its first snapshot on: the log may have
// lost the records that the earlier ones build on.
func (l *consumerLog) replayRecordLocked(
	r *storage.Record, byID map[uint64]*Consumer, replay func(*Consumer, []byte) error,
) error {
	l.lastRecord = r.Seq
	err := ackstate.ReadSections(r.Payload, func(id uint64, encoded []byte) error {
		l.written += uint64(len(encoded))
		c := byID[id]
		if c == nil || r.Seq < c.stored.record {
			return nil
		}
		if ackstate.IsSnapshot(encoded) {
			l.noteSnapshotLocked(c, r.Seq, uint64(len(encoded)))
		} else if c.stored.bytes == 0 {
			return nil
		}
		err := replay(c, encoded)
		c.acks.Acked, c.acks.NewlyExhausted, c.remaining.valid = nil, nil, false
		return err
	})
	if err != nil {
		return fmt.Errorf("record %d of the consumer log: %w", r.Seq, err)
	}
	return nil
}

// rebuildFilterLocked makes the consumer's filter from its settings and the current index.
func (c *Consumer) rebuildFilterLocked() {
	old := c.filter
	c.filter = c.stream.index.NewFilter(c.settings.Filters...)
	old.Release()
}

// reconcileLocked fits a consumer to a freshly loaded index. If the stream has lost its newest messages, the consumer
// moves back, so that it does not skip the messages that will reuse those sequences.
func (c *Consumer) reconcileLocked() {
	s, acks := c.stream, c.acks
	c.rebuildFilterLocked()
	c.connectLocked()
	c.ahead = 0
	c.wakeAt = 0
	acks.ForgetKeys()
	c.selection.counted = 0
	c.missed.checked = 0
	c.missUnindexedLocked(acks.Next())
	for d := range acks.Unacked {
		if m, ok := s.index.Get(d.Seq); !ok && s.unindexed.Contains(d.Seq) {
			c.missUnackedLocked(d.Seq)
		} else if !ok && s.index.Err() == nil {
			acks.Drop(d.Seq)
		} else if ok && !c.filter.Matches(m.Subject) {
			s.consumers.refiltered.add(c)
		}
	}
	if delivered := acks.Delivered(); delivered.Consumer > 0 && delivered.Stream > s.state.Last {
		acks.RetreatTo(s.state.Last)
	}
	acks.Acked, acks.NewlyExhausted = nil, nil
	c.reselectLocked()
	c.invalidateLocked()
}

// serveLocked starts the consumers after the stream was adopted or has resumed.
func (cs *consumerSet) serveLocked() {
	if w := &cs.stream.writer; w.open != nil { // loadLocked has swept messages
		w.flushLaterLocked()
	}
	for _, c := range cs.sortedLocked() {
		if c.settings.DeadLetters {
			c.emitDeadLettersLocked()
		}
		c.exhaustOverLimitLocked(c.acks.NumQueued())
		c.propagateLocked()
		c.cursor.notifyLocked()
	}
}
