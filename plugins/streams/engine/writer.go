package engine

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/commit"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// writer turns a stream's changes into write batches, sends them to the store, and reports their results.
type writer struct {
	stream *Stream
	queue  commit.Queue[*writeBatch, State] // has its own lock

	open         *writeBatch   // collects the changes since the last submission; nil if there are none
	backlog      []*writeBatch // submitted while the store was busy
	serial       uint64        // of the last submitted batch
	lastAccepted uint64        // serial of the last batch that was not rejected because the stream had stopped
	lastExplicit uint64        // serial of the last batch of an API request, which may have removed messages
	lastPlainAck atomic.Uint64 // serial of the last batch with an unconfirmed acknowledgement; read without the lock
	submitted    State         // state after the last submitted batch
	unsynced     bool          // the last non-empty batch was not durable

	flushTimer  clock.Timer // see flushLaterLocked
	flushQueued bool        // see flushSoonLocked
}

// commitGroup is a run of write batches that complete together.
type commitGroup = commit.Group[*writeBatch, State]

// batchLocked returns the open write batch.
func (w *writer) batchLocked() *writeBatch {
	if w.open == nil {
		w.open = newWriteBatch(w.stream)
	}
	return w.open
}

// maxRemovedRanges is the number of removed ranges at which a write batch counts as full.
const maxRemovedRanges = 1 << 16

// batchWithRoomLocked is batchLocked for a message of some bytes, or for a removal if bytes is 0. It first submits the
// open batch if that is full. Bulk operations that need not be atomic call it for each item.
func (w *writer) batchWithRoomLocked(bytes int) *writeBatch {
	if s, wb := w.stream, w.open; wb != nil && s.stopped == nil &&
		(wb.recordBytes > 0 && wb.recordBytes+bytes > s.store.batchBytes || len(wb.removed) >= maxRemovedRanges) {
		w.submitLocked()
		w.batchLocked().continues = true
	}
	return w.batchLocked()
}

// dirtyLocked reports whether there are changes to submit.
func (w *writer) dirtyLocked() bool { return w.open != nil || len(w.stream.consumers.log.dirty) > 0 }

// submitLocked closes the open batch, if there are changes, and queues it for the store. A batch of a stopped stream
// fails without reaching the store.
func (w *writer) submitLocked() {
	if !w.dirtyLocked() {
		return
	}
	s, wb := w.stream, w.batchLocked()
	if s.followingLocked() {
		w.rejectLocked(wb)
		return
	}
	snapshotFollows, expireIDsUpTo := w.addDerivedLocked(wb), wb.expireIDsUpTo
	w.open = nil
	durability := storage.Durable
	if s.settings.Deferred || wb.lazy && !wb.confirmed {
		durability = storage.Deferred
	}
	wb.buildLocked(w.submitted.First, durability)
	if len(wb.batch.Ops) > 0 {
		w.unsynced = durability == storage.Deferred
	}
	if s.state.Bytes < w.submitted.Bytes && s.frontend != nil {
		s.frontend.Shrunk(int64(s.state.Bytes))
	}
	w.submitted = s.state
	wb.entry.State, wb.entry.Rejected = s.state, s.stopped
	wb.entry.Turn = s.turn
	w.serial = w.queue.Push(&wb.entry)
	if s.stopped == nil {
		w.lastAccepted = w.serial
	}
	switch {
	case s.stopped == nil && s.index.Err() != nil: // the batch may rest on wrong answers
		wb.done(s.failedBatchErrLocked())
	case s.stopped != nil,
		len(wb.batch.Ops) == 0 && (s.replica == nil || !s.replica.needsConfirmationLocked(wb)):
		wb.done(nil)
	case s.replica != nil:
		s.replica.proposeLocked(wb)
	case len(w.backlog) > 0:
		w.backlog = append(w.backlog, wb)
	case !w.sendLocked(wb):
		w.backlog = append(w.backlog, wb)
		s.engine.tasks.Go(w.drainBacklog)
	}
	if snapshotFollows {
		s.replica.writeSnapshotLocked(expireIDsUpTo)
	}
}

// rejectLocked fails the open batch of a follower. Unlike submitLocked it leaves the positions in the logs alone, since
// they belong to the leader's batches.
func (w *writer) rejectLocked(wb *writeBatch) {
	w.open, wb.entry.Rejected = nil, w.stream.stopped
	w.queue.Push(&wb.entry)
	wb.done(nil)
}

// addDerivedLocked completes a batch with the consumer changes, metadata and checkpoint that follow from it. It
// reports whether a metadata snapshot is due that needs batches of its own.
func (w *writer) addDerivedLocked(wb *writeBatch) (snapshotFollows bool) {
	s := w.stream
	if s.stopped == nil && s.state.Last > w.submitted.Last {
		w.beginEpochLocked()
	}
	if s.documentDue {
		s.saveDocumentLocked(wb)
	}
	s.consumers.log.collectLocked(wb)
	s.logLastMessage(&wb.metadata)
	s.sourceOffsets.log(&wb.metadata, wb.changedSources)
	s.metadata.bytes += wb.metadata.Len()
	due := s.stopped == nil && (s.metadata.needsSnapshot() || wb.expireIDsUpTo != 0)
	if snapshotFollows = due && s.splitsSnapshotLocked(); due && !snapshotFollows {
		s.snapshotMetadata(&wb.metadata, wb.expireIDsUpTo)
		wb.addOps(storeio.TruncateBefore(s.id.Log(layout.Metadata), s.metadata.lastRecord+1))
	}
	wb.sortRemoved(s.keptFrom())
	s.mover.trackRemovalsLocked(wb.removed, wb.erase)
	if s.stopped == nil {
		s.checkpoints.extendLocked(wb)
	}
	if !wb.trim {
		s.trimmer.scheduleLocked()
	}
	if s.replica != nil {
		s.replica.completeBatchLocked(wb)
	}
	return snapshotFollows
}

// sendLocked passes a batch to the store. It returns false if the store is busy.
func (w *writer) sendLocked(wb *writeBatch) bool {
	if wb.entry.Turn != nil {
		wb.batch.Lend = wb.lend
	}
	err := w.stream.store.Send(&wb.batch, wb.done)
	if errors.Is(err, storage.ErrBusy) {
		return false
	}
	if err != nil {
		wb.done(err)
	}
	return true
}

// commitInTurnLocked runs a commit that the store has left to the submitter. If that is going to wait, as for a sync,
// the turn may be handed over first. The goroutine that ends the wait then still does the rest.
func (w *writer) commitInTurnLocked(t *runqueue.Turn, commit func()) {
	batchTime := w.stream.store.batchTime
	t.Go(func(t *runqueue.Turn) {
		t.Expect(batchTime())
		commit()
	})
}

// drainBacklog sends the batches that found the store busy.
func (w *writer) drainBacklog() {
	for s, drained := w.stream, false; !drained; {
		_ = s.store.Sync(s.engine.ctx) // makes room; if the store has failed, the next Send reports it
		s.mu.Lock()
		for len(w.backlog) > 0 && w.sendLocked(w.backlog[0]) {
			w.backlog[0] = nil
			w.backlog = w.backlog[1:]
		}
		if drained = len(w.backlog) == 0; drained {
			w.backlog = nil
		}
		s.mu.Unlock()
	}
}

// complete is the commit queue's handler. It runs without the stream's lock.
func (w *writer) complete(group commitGroup) {
	s := w.stream
	if group.After.Last != group.Before.Last && s.consumers.listening() {
		s.reader.extendTail(group)
	}
	if group.Before.Messages == 0 && group.After.Last != group.Before.Last {
		s.noteRefilled(group.After)
	}
	w.queue.Detach()
	var appends []*Batch
	for _, e := range group.Entries {
		if e.Err != nil {
			for _, b := range e.Batch.appends {
				b.fail(e.Err, group.After.Last, s.store.shared.Load())
			}
		}
		if s.replica != nil && e.Err == nil {
			s.replica.noteRemovals(e.Batch.removed)
		}
		appends = append(appends, e.Batch.appends...)
	}
	for _, b := range appends {
		b.Turn = nil
		if s.consumers.listening() { // their deliveries may share a write with the responses
			b.Turn = group.Turn
		}
	}
	if len(appends) > 0 {
		s.frontend.Settled(appends)
	}
	for _, e := range group.Entries {
		for _, callback := range e.Batch.callbacks {
			callback(e.Err)
		}
		e.Batch.recycle()
	}
	s.consumers.announce(group.Before.Last, group.After.Last, group.Turn)
	if group.Failed {
		s.recovery.stop()
	}
}

// flushAndUnlock submits the open batch, unlocks the stream, and waits until all batches so far are committed.
func (w *writer) flushAndUnlock(ctx context.Context) error {
	w.submitLocked()
	waiter := w.queue.Watch(w.serial)
	w.stream.mu.Unlock()
	return waiter.Wait(ctx, &w.stream.store)
}

// commitAndUnlock is flushAndUnlock for the end of an API request. Lookups wait for its batch too, so that they never
// reveal an uncommitted removal.
func (w *writer) commitAndUnlock(ctx context.Context) error {
	w.submitLocked()
	w.lastExplicit = w.lastAccepted
	return w.flushAndUnlock(ctx)
}

// close makes the stream refuse all changes, and waits until the earlier ones are committed.
func (w *writer) close(ctx context.Context) error {
	s := w.stream
	s.mu.Lock()
	if s.stopped != nil {
		s.mu.Unlock()
		return nil // those who waited have had the error
	}
	if s.clock.running {
		s.saveClockLocked()
	}
	s.consumers.log.markPostponedDirtyLocked()
	w.submitLocked()
	s.stopped = ErrClosed
	return w.flushAndUnlock(ctx)
}

// flushDelay is how long changes that nobody waits for may stay unsubmitted.
const flushDelay = 100 * time.Millisecond

// flushLaterLocked submits the changes after flushDelay, unless another batch carries them first. The same timer ages
// the reader's caches.
func (w *writer) flushLaterLocked() {
	if e := w.stream.engine; !w.flushTimer.Armed() {
		e.wheel.Arm(&w.flushTimer, flushDelay, func(time.Time) { e.tasks.Go(w.flushLazily) })
	}
}

func (w *writer) flushLazily() {
	w.stream.mu.Lock()
	defer w.stream.mu.Unlock()
	w.stream.reader.ageLocked()
	w.submitLazilyLocked()
}

// submitLazilyLocked submits the changes without asking for a sync, unless a client waits for one.
func (w *writer) submitLazilyLocked() {
	if w.dirtyLocked() {
		w.batchLocked().lazy = true
		w.submitLocked()
	}
}

// flushSoonLocked submits the changes from another task, so that a burst of small changes shares one batch.
func (w *writer) flushSoonLocked() {
	if w.flushQueued {
		return
	}
	w.flushQueued = true
	if !w.stream.turn.Post(w.flushInTurn) {
		w.stream.engine.tasks.Go(func() { w.flushInTurn(nil) })
	}
}

func (w *writer) flushInTurn(t *runqueue.Turn) {
	s := w.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	w.flushQueued = false
	s.turn = t
	w.submitLocked()
	s.turn = nil
}

// confirmLocked calls done when all changes so far are durable.
func (w *writer) confirmLocked(done func(error)) {
	wb := w.batchLocked()
	if w.unsynced { // only a non-empty batch makes the earlier ones durable
		wb.addEmptyRecord()
	}
	wb.confirmed = true
	wb.onComplete(done)
	w.flushSoonLocked()
}

// emitLocked reports an event to the frontend once the changes so far are committed.
func (w *writer) emitLocked(e Event) {
	if w.stream.frontend == nil { // the load of the stream has caused it
		return
	}
	w.batchLocked().onComplete(func(err error) {
		if err == nil {
			w.stream.frontend.Happened(e)
		}
	})
	w.flushSoonLocked()
}

// drain waits until all batches so far have completed, successfully or not.
func (w *writer) drain(ctx context.Context) error {
	drained := make(chan struct{})
	w.afterPending(func() { close(drained) })
	select {
	case <-drained:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// afterPending calls callback when all batches so far have completed, successfully or not.
func (w *writer) afterPending(callback func()) {
	w.stream.mu.Lock()
	defer w.stream.mu.Unlock()
	w.batchLocked().onComplete(func(error) { callback() })
	w.submitLocked()
}
