package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/metalog"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// reload replaces the stream's memory state, including its consumers, with what the store has.
func (s *Stream) reload(ctx context.Context) error {
	l := loader{stream: s}
	err := s.damagedIndex()
	if err == nil {
		err = l.load(ctx, true)
	}
	if errors.Is(err, checkpoint.ErrMismatch) && ctx.Err() != nil {
		return ctx.Err() // an interrupted read says nothing about the checkpoint
	}
	if errors.Is(err, checkpoint.ErrMismatch) {
		s.logger().Warn("Checkpoint is unusable, reading all messages", "reason", err)
		err = l.load(ctx, false)
		l.checkpoints.phase = checkpointsInvalid
	}
	if err != nil {
		return err
	}
	consumers := s.consumers.read(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.installLocked(&l, consumers); err != nil {
		return err
	}
	return s.index.Err()
}

// installLocked replaces the stream's contents with those of a loader, and loads its consumers.
func (s *Stream) installLocked(l *loader, consumers *consumerData) error {
	s.writer.submitLocked() // changes made since the stream stopped are rejected
	s.index.Evict()
	s.contents, s.writer.submitted, s.expirer.agedTo = l.contents, l.state, 0
	s.writer.queue.Reset(l.state)
	s.reader.tail.Clear()
	s.reader.dropValuesLocked()
	s.setUploadGateLocked()
	return s.consumers.loadLocked(consumers)
}

// loader builds a stream's contents from its store. It runs without the stream's lock and only reads the store.
type loader struct {
	stream *Stream
	contents
}

// load reads the stream from scratch. Without useCheckpoints it reads every message.
func (l *loader) load(ctx context.Context, useCheckpoints bool) error {
	s := l.stream
	l.contents = newContents(s)
	if err := l.readDocument(ctx); err != nil {
		return err
	}
	messages, err := s.store.logState(ctx, s, layout.Messages)
	if err != nil {
		return err
	}
	if s.store.Losses.ObserveLog(&messages) {
		s.logger().Error("Messages may be lost: the store was truncated", "after", messages.Cut.After)
	}
	from := uint64(1)
	if useCheckpoints {
		if from, err = l.readCheckpoints(ctx, &messages); err != nil {
			return err
		}
	}
	from, err = l.skipUploaded(ctx, from)
	if err != nil {
		return err
	}
	if err := l.readMessages(ctx, max(from, messages.First), messages.Last); err != nil {
		return err
	}
	l.state.Last = messages.Last
	if err := l.readMetadata(ctx); err != nil {
		return err
	}
	if l.state.Messages == 0 {
		l.state.First = l.state.Last + 1
	}
	if err := l.index.Err(); err != nil {
		return fmt.Errorf("%w: %w", checkpoint.ErrMismatch, err)
	}
	if l.checkpoints.phase == checkpointsActive && !l.matches(&messages) {
		return checkpoint.ErrMismatch
	}
	if s.replica != nil { // it checks the count itself, and repairs known damage
		return nil
	}
	local := storage.WithDownloadHook(ctx, func(<-chan struct{}) error { return storage.ErrRemote })
	l.stream.classifyDamage(local, messages.Damage)
	return l.checkCount(&messages)
}

// checkCount fails if the store has left out messages without an error, unless they were declared lost.
func (l *loader) checkCount(messages *storage.LogState) error {
	complete := func() bool { return messages.Count <= l.state.Messages+l.unindexed.Count() }
	if complete() {
		return nil
	}
	losses := &l.stream.store.Losses
	l.unindexed.Add(losses.Declared()...) // those that were read are no longer declared
	if complete() {
		return nil
	}
	cause := fmt.Errorf("%w: it returns %d of %d", errAbsent, l.state.Messages, messages.Count)
	return losses.Classify(storeio.Failure{Range: seqset.One(messages.First), Err: cause})
}

func (l *loader) readDocument(ctx context.Context) error {
	s := l.stream
	d, err := storeio.Document(ctx, &s.store, s.documentKey())
	if err != nil {
		return err
	}
	if d == nil {
		return fmt.Errorf("document %q is missing", s.documentKey())
	}
	return l.applyDocument(s, d)
}

// applyDocument takes the settings from the stream's stored document.
func (c *contents) applyDocument(s *Stream, d *storage.Document) error {
	document, err := decodeDocument[streamDocument](d)
	if err != nil {
		return err
	}
	if document.Incomplete {
		return ErrIncomplete
	}
	s.document.Store(d)
	c.settings, c.config, c.revision = document.Settings, document.Config, d.Revision
	c.settings.Store, c.destination = s.store.name, document.Destination
	c.timeline = document.Timeline
	c.epochs = document.Epochs
	c.rescuedTo = document.rescuedTo()
	c.pendingPurges = document.PendingPurges
	c.undeclaredDrops = document.UndeclaredDrops
	c.declaredLost = document.DeclaredLost
	s.dropped.Store(&document.Dropped)
	if len(c.declaredLost) > 0 {
		s.store.Losses.Declare(c.declaredLost...)
		s.rechecker.start()
	}
	return nil
}

// eachRecord visits the records of one of the stream's logs from a sequence on, and stops at the first error.
func (s *Stream) eachRecord(ctx context.Context, log layout.Log, from uint64, visit func(*storage.Record) error) error {
	records := storage.Range{First: from}
	return storage.EachRecord(ctx, &s.store, s.id.Log(log), records, func(page []storage.Record) error {
		for i := range page {
			if err := visit(&page[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// readCheckpoints restores the index from the checkpoint log, if there is one. It returns the sequence from which the
// messages must be read. That is the last restored one, whose record supplies its time and verifies the checkpoint.
func (l *loader) readCheckpoints(ctx context.Context, messages *storage.LogState) (from uint64, err error) {
	s := l.stream
	state, err := s.store.logState(ctx, s, layout.Checkpoints)
	switch {
	case errors.Is(err, storage.ErrNoLog):
		return 1, nil
	case err != nil:
		return 0, err // no mismatch: that would drop the log, which may not exist
	case state.Cut != nil && state.Cut.Acknowledged || len(state.Damage) > 0:
		// An unacknowledged cut is harmless: the message log ends with the same batch.
		return 0, fmt.Errorf("%w: the log is damaged", checkpoint.ErrMismatch)
	}
	l.checkpoints.log, err = checkpoint.Load(ctx, l.checkpoints.storeLocked(), l.index, state.Last, messages)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", checkpoint.ErrMismatch, err)
	}
	l.checkpoints.phase = checkpointsActive
	if l.updateTotals(); l.state.Messages == 0 {
		return l.checkpoints.log.Covered() + 1, nil
	}
	l.state.First, l.state.Last = l.index.Next(0, nil), l.index.Previous(storage.MaxSequence, nil)
	if err := l.index.Err(); err != nil {
		return 0, fmt.Errorf("%w: %w", checkpoint.ErrMismatch, err)
	}
	return l.state.Last, nil
}

// readMessages indexes the messages from a sequence on, and verifies those that a checkpoint has already supplied. It
// leaves out lost ones. A replica also leaves out what others may repair, and is incomplete then.
func (l *loader) readMessages(ctx context.Context, from, last uint64) error {
	s := l.stream
	for {
		err := s.eachRecord(ctx, layout.Messages, from, l.readMessage)
		if !errors.Is(err, ErrUnreadable) {
			return err
		}
		_, known := storeio.UnreadableRange(err)
		if !known && l.state.Last > from { // one failure must not undo a long load
			from = l.state.Last + 1
			continue
		}
		if !known && s.store.Losses.Declared().Overlaps(storage.Range{First: from, Last: last}) {
			err = l.readOne(ctx, from)
		}
		if err == nil {
			from++
			continue
		}
		unreadable, known := storeio.UnreadableRange(err)
		unindexed := storage.Range{First: max(unreadable.First, l.state.Last+1), Last: min(unreadable.Last, last)}
		needed := unindexed.First <= unindexed.Last && s.replica == nil && !errors.Is(err, ErrLost)
		if !known || unreadable.Last < from || needed {
			return err
		}
		l.unindexed.Add(unindexed)
		if unreadable.Last >= last {
			return nil
		}
		from = unreadable.Last + 1
	}
}

func (l *loader) readOne(ctx context.Context, seq uint64) error {
	s := l.stream
	return storage.EachRecord(ctx, &s.store, s.id.Log(layout.Messages), seqset.One(seq),
		func(page []storage.Record) error { return l.readMessage(&page[0]) })
}

func (l *loader) readMessage(r *storage.Record) error {
	if r.Seq > l.state.Last {
		l.addMessage(r, sizeOf(r))
		return nil
	}
	m, ok := l.index.Get(r.Seq)
	if !ok || m.Size != sizeOf(r) || string(l.index.Name(m.Subject)) != string(r.Subject) {
		return fmt.Errorf("%w: message %d differs", checkpoint.ErrMismatch, r.Seq)
	}
	l.state.LastTime = r.Time
	return nil
}

func (l *loader) readMetadata(ctx context.Context) error {
	return l.stream.eachRecord(ctx, layout.Metadata, 1, l.replayMetadataRecord)
}

func (c *contents) replayMetadataRecord(r *storage.Record) error {
	replay := c.replayMetadata
	if c.metadata.noteRecord(r) {
		replay = func(e *metalog.Entry) {
			if e.Kind == metalog.ExpireIDs { // the only news in a snapshot
				c.replayMetadata(e)
			}
		}
	}
	if err := metalog.Decode(r.Payload, replay); err != nil {
		return fmt.Errorf("record %d: %w", r.Seq, err)
	}
	return nil
}

// matches compares the index with the totals of the message log. A checkpoint lists every message that existed when
// it was written, so a removal that it has missed shows in the totals.
func (l *loader) matches(messages *storage.LogState) bool {
	bytes := l.index.Totals().Bytes
	return l.state.Messages == messages.Count && (bytes == messages.Bytes || len(messages.Damage) > 0) &&
		(messages.Count == 0 || l.state.First == messages.First) && l.state.Last >= l.checkpoints.log.Covered()
}
