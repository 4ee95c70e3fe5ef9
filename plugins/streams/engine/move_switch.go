package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file has the last step of a move, during which the stream is locked.

const (
	// firstSilenceLimit is how long a locked stream waits for a target that makes no progress.
	firstSilenceLimit = 2 * time.Second
	// maxSilenceDoublings is how often that time doubles, so that a slow target is reached in the end.
	maxSilenceDoublings = 5
)

// switchStores completes the copy with the stream locked, and makes the target the stream's store.
func (m *move) switchStores(ctx context.Context) error {
	s := m.stream
	arrived, err := s.engine.arrivals.begin(s, m.to)
	if err != nil {
		return err
	}
	defer arrived()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := m.completeLocked(ctx); err != nil {
		return err
	}
	if err := m.writeStateLocked(ctx); err != nil {
		return err
	}
	if err := s.place(layout.Messages, m.to); err != nil {
		m.reloadSourceLocked(err)
		return err
	}
	m.useTargetLocked(layout.Consumers, layout.Metadata)
	return nil
}

// completeLocked gives the target all messages.
func (m *move) completeLocked(ctx context.Context) error {
	if err := m.drainLocked(ctx); err != nil {
		return err
	}
	s := m.stream
	last, removals := s.state.Last, s.mover.takeRemovalsLocked()
	return m.awaitTargetLocked(func() error { return m.copyRest(ctx, last, removals) })
}

// reloadSourceLocked follows a failure after writeStateLocked, which makes the positions in the consumer and metadata
// logs describe the target.
func (m *move) reloadSourceLocked(cause error) {
	s := m.stream
	s.stopped = fmt.Errorf("%w: moving to store %q: %w", ErrStopped, m.to, cause)
	s.recovery.startLocked()
}

// useTargetLocked makes the target the stream's store, and enters some logs in the catalogue.
func (m *move) useTargetLocked(logs ...layout.Log) {
	s := m.stream
	s.settings.Store = m.to
	m.source = s.store.Session
	m.sourceName = s.store.name
	m.drainSource = s.store.Switch(m.target)
	s.store.clearUploadGate()
	s.store.describe(s.engine, m.to, &m.opened)
	s.checkpoints.restartLocked()
	s.setUploadGateLocked()
	for _, log := range logs {
		if err := s.place(log, m.to); err != nil {
			s.logger().Warn("Failed to update the catalogue of logs", "error", err)
		}
	}
}

// drainLocked waits until the source store has written all changes. Their callbacks may still be outstanding, because
// they need the stream's lock.
func (m *move) drainLocked(ctx context.Context) error {
	s := m.stream
	for s.stopped == nil && m.wantedLocked() {
		s.writer.submitLocked()
		if len(s.writer.backlog) == 0 {
			if err := s.store.Sync(ctx); err != nil || s.writer.queue.Stored() {
				return err
			}
		}
		s.mu.Unlock() // lets the backlog drain, or the stream stop
		err := s.Barrier(ctx)
		s.mu.Lock()
		if err != nil {
			return err
		}
	}
	return errMoveCancelled
}

// copyRest makes the target's messages equal to the source's, and compares their totals. It fails rather than wait for
// an object store.
func (m *move) copyRest(ctx context.Context, last uint64, removals []storage.Op) error {
	s := m.stream
	if err := m.copyMessages(withoutDownloads(ctx), &s.store, last); err != nil {
		return err
	}
	if err := m.target.Apply(ctx, removals...); err != nil {
		return err
	}
	log := s.id.Log(layout.Messages)
	source, err := s.store.Logs(ctx, log, 1)
	if err != nil {
		return err
	}
	target, err := m.target.Logs(ctx, log, 1)
	if err != nil {
		return err
	}
	if a, b := &source[0], &target[0]; a.ID != b.ID || a.Count != b.Count || a.Bytes != b.Bytes {
		return fmt.Errorf("the copy has %d messages of %d bytes, the stream %d of %d",
			b.Count, b.Bytes, a.Count, a.Bytes)
	}
	return nil
}

// writeStateLocked writes the metadata, consumers and documents to the target in one batch, and flushes the target.
// After an error the stream goes on in its own store.
func (m *move) writeStateLocked(ctx context.Context) error {
	s := m.stream
	destination, truncationDue := s.destination, s.truncationDue
	metadata, consumerRecord := s.metadata, s.consumers.log.lastRecord
	s.settings.Store = m.to
	s.destination = ""
	wb := newWriteBatch(s)
	s.snapshotMetadata(&wb.metadata, 0)
	s.saveAllLocked(wb)
	wb.buildLocked(s.state.First, storage.Durable)
	s.settings.Store = s.store.name
	err := m.awaitTargetLocked(func() error {
		if err := m.target.Apply(ctx, wb.batch.Ops...); err != nil {
			return err
		}
		return m.target.Flush(ctx)
	})
	for _, callback := range wb.callbacks {
		callback(err)
	}
	if err == nil { // otherwise the target may still have the batch
		wb.recycle()
		return nil
	}
	s.destination, s.truncationDue = destination, truncationDue
	s.metadata, s.consumers.log.lastRecord = metadata, consumerRecord
	s.saveAllLocked(s.writer.batchLocked()) // the consumers count on the snapshots that they have just written
	s.writer.submitLocked()
	return err
}

// saveAllLocked adds the stream's document, and each stored consumer's document and snapshot, to a write batch.
func (s *Stream) saveAllLocked(wb *writeBatch) {
	for _, c := range s.consumers.sortedLocked() {
		if !c.settings.Volatile {
			s.consumers.log.saveLocked(wb, c)
		}
	}
	s.saveDocumentLocked(wb)
}

// awaitTargetLocked returns the result of calls to the target, or an error once that has been silent for too long. The
// stream can then be unlocked, and go on in its own store. The calls continue until discardTarget has waited for them,
// so they must not use what the stream's lock guards.
func (m *move) awaitTargetLocked(calls func() error) error {
	s := m.stream
	result := make(chan error, 1)
	m.targetCalls.Go(func() { result <- calls() })
	limit := firstSilenceLimit << min(s.mover.silences, maxSilenceDoublings)
	for {
		pages := m.pages.Load()
		silence := time.NewTimer(limit)
		select {
		case err := <-result:
			silence.Stop()
			return err
		case <-silence.C:
		}
		if m.pages.Load() == pages {
			s.mover.silences++
			return fmt.Errorf("store %q has not answered for %v", m.to, limit)
		}
	}
}
