package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/catchup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Lead makes the stream accept changes. Every committed batch must have been followed.
func (r *Replica) Lead() error {
	s := r.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := r.followableLocked(); err != nil {
		return err
	}
	s.stopped = nil
	s.clock = streamClock{}
	s.ownsEpoch = false
	r.consumers = nil
	r.restrictLocked(r.ownLimits)
	s.consumers.reconcileLocked()
	if s.revision == initialRevision { // the founders may have started with different settings
		s.timeline.Reached = s.timeline.Reached || s.state.LastTime == 0
		s.saveDocumentLocked(s.writer.batchLocked())
	}
	for c := range s.consumers.log.storedLocked {
		s.consumers.log.markDirtyLocked(c)
	}
	s.writer.submitLocked()
	s.skipToMarkLocked()
	r.checker.scheduleLocked()
	s.trimmer.scheduleLocked()
	return nil
}

// Start begins redelivery and expiry after Lead, once the frontend is ready for their events.
func (r *Replica) Start() {
	s, e := r.stream, r.stream.engine
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped == nil {
		s.instantLocked() // starts the clock, so that it notices a jump
		s.consumers.serveLocked()
		if s.settings.MaxAge > 0 || s.deadlines.Next() != 0 {
			e.tasks.Go(func() { s.expirer.run(e.ctx) })
		}
	}
}

// followableLocked returns an error unless the replica is a follower whose memory holds the committed state.
func (r *Replica) followableLocked() error {
	switch s := r.stream; {
	case s.stopped == nil:
		return errors.New("replica leads")
	case s.stopped != ErrFollowing:
		return s.stopped
	case r.divergence == incomplete:
		return r.cause
	case r.divergence != inSync:
		return fmt.Errorf("%w: it must be reloaded", ErrIncomplete)
	}
	return nil
}

// completeBatchLocked adds what replication requires to a write batch that is being submitted.
func (r *Replica) completeBatchLocked(wb *writeBatch) {
	if wb.erase {
		r.checker.countErasureLocked(wb)
	}
}

// needsConfirmationLocked reports whether a batch without operations must wait until the leadership is confirmed. The
// rejection of a message is only valid if this replica still leads, for which a lease is enough.
func (r *Replica) needsConfirmationLocked(wb *writeBatch) bool {
	return wb.needsLeadership || len(wb.appends) > 0 && (r.leased == nil || !r.leased())
}

// proposeLocked hands a write batch to the replicator. An empty one only needs the leadership confirmed: like any batch
// it completes after the earlier ones, and fails if one of them does.
func (r *Replica) proposeLocked(wb *writeBatch) {
	s := r.stream
	done := func(err error) {
		if err != nil && (wb.continues || !errors.Is(err, ErrFollowing)) {
			err = fmt.Errorf("%w: %v", ErrUnknown, err) // must not match ErrFollowing
		}
		wb.done(err)
	}
	if len(wb.batch.Ops) == 0 && r.confirm != nil {
		r.confirm(done)
		return
	}
	var private []storage.Op
	shared, checkpoints := wb.batch.Ops[:0], s.id.Log(layout.Checkpoints)
	for _, op := range wb.batch.Ops {
		if op.Log == checkpoints {
			private = append(private, op)
		} else {
			shared = append(shared, op)
		}
	}
	if len(shared) == 0 {
		shared = append(shared, s.noOp())
	}
	r.checker.scheduleLocked()
	r.replicator.Propose(shared, private, done)
}

// stopLocked ends the leadership, and notes what must be reloaded because it was never submitted.
func (r *Replica) stopLocked() {
	s, cs := r.stream, &r.stream.consumers
	if s.stopped != nil {
		return
	}
	s.stopped = ErrFollowing
	for _, c := range cs.byName {
		if c.settings.Volatile {
			c.closeLocked()
			continue
		}
		if !c.stored.changes.Empty() {
			r.divergence = max(r.divergence, consumersAhead)
		}
		c.cursor.stopWaitingLocked()
		c.live.setActiveLocked(false)
		c.cursor.resetLocked()
		c.stored.dirty = false
		c.tentative = nil
		c.selection = selection{maxHeld: c.selection.maxHeld}
	}
	if wb := s.writer.open; wb != nil {
		if len(wb.consumerRecord) > 0 {
			r.divergence = max(r.divergence, consumersAhead)
		}
		if s.state != s.writer.submitted || len(wb.extraOps) > 0 {
			r.divergence = max(r.divergence, contentsAhead)
		}
	}
	cs.log.dirty = nil
	cs.log.clearPostponedLocked()
	s.reader.tail.Clear()
	s.writer.submitLocked()
}

// Resign makes the leader a follower, and returns when its memory holds only what is committed. It waits until all
// proposals are done. Volatile consumers are deleted. After an error the replica is incomplete.
func (r *Replica) Resign(ctx context.Context) error {
	s := r.stream
	if err := r.quiesce(ctx); err != nil {
		return err
	}
	var consumers *consumerData
	s.mu.Lock()
	if r.divergence == consumersAhead {
		s.mu.Unlock()
		consumers = s.consumers.read(ctx)
		s.mu.Lock()
	}
	if r.divergence == contentsAhead {
		s.mu.Unlock()
		return r.reload(ctx)
	}
	defer s.mu.Unlock()
	switch r.divergence {
	case incomplete:
		return r.cause
	case consumersAhead:
		if err := s.consumers.loadLocked(consumers); err != nil {
			return r.failLocked(err)
		}
	}
	r.becomeFollowerLocked()
	return nil
}

// Reload is Resign, but loads the stream from its store in any case. It is needed after the store has lost batches
// that were not durable yet. The replica may be a follower, and may be incomplete.
func (r *Replica) Reload(ctx context.Context) error {
	defer r.outdateMove()
	if err := r.quiesce(ctx); err != nil {
		return err
	}
	return r.reload(ctx)
}

// Salvage is Reload for the last copy of a stream: it declares the messages lost that no reachable replica can read.
// A replica that has never caught up becomes an empty stream.
func (r *Replica) Salvage(ctx context.Context) error {
	s := r.stream
	if r.Reload(ctx) == nil || r.Restore(ctx) == nil {
		return nil
	}
	err := r.Reload(ctx) // some may be repaired by now
	_, damaged := storeio.UnreadableRange(err)
	if err == nil || ctx.Err() != nil || errors.Is(err, ErrUnavailable) && !damaged {
		return err
	}
	d, err := storeio.Document(ctx, &s.store, s.id.ReplicaKey())
	if d == nil {
		return cmp.Or(err, ErrIncomplete)
	}
	document, err := decodeDocument[streamDocument](d)
	if err != nil {
		return err
	}
	messages := s.id.Log(layout.Messages)
	ops := []storage.Op{{Kind: storage.Accept, Log: messages}}
	s.mu.Lock()
	if len(s.unindexed) > 0 {
		s.logger().Error("Messages are lost: no replica can read them", "messages", storeio.Describe(s.unindexed))
		s.store.Losses.Declare(s.unindexed...)
	}
	s.mu.Unlock()
	if document.Incomplete {
		ops = append(ops, r.initialDocumentOp(document.Settings, document.Config, false))
	}
	if err := r.local.Apply(ctx, ops...); err != nil {
		return err
	}
	return r.reload(ctx)
}

// quiesce ends the leadership, and waits for the batches and the expiry pass in progress.
func (r *Replica) quiesce(ctx context.Context) error {
	s := r.stream
	s.mu.Lock()
	r.stopLocked()
	s.mu.Unlock()
	err := s.writer.drain(ctx)
	if err == nil {
		s.expirer.passes.Wait()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		return r.failLocked(err)
	}
	if _, failure := s.writer.queue.Failure(); failure != nil {
		r.divergence = max(r.divergence, contentsAhead)
	}
	return nil
}

// reload is load, and reports the new size to the frontend.
func (r *Replica) reload(ctx context.Context) error {
	if err := r.load(ctx); err != nil {
		return err
	}
	r.stream.Held(r.stream.frontend.Shrunk)
	return nil
}

// load replaces a follower's memory with what its store has.
func (r *Replica) load(ctx context.Context) error {
	s := r.stream
	s.mu.Lock()
	r.divergence = max(r.divergence, contentsAhead)
	s.mu.Unlock()
	check, err := catchup.LoadCheck(ctx, &s.store, s.id)
	if err == nil {
		err = s.reload(ctx)
	}
	var messages storage.LogState
	if err == nil {
		messages, err = s.store.logState(ctx, s, layout.Messages)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		return r.failLocked(err)
	}
	if !s.unindexedAreLostLocked() {
		return r.failLocked(cmp.Or(s.Unavailable(), errRepaired))
	}
	counted := messages.Count >= s.state.Messages && messages.Count <= s.state.Messages+s.unindexed.Count()
	if !counted || messages.Cut != nil && messages.Cut.Acknowledged {
		return r.failLocked(errors.New("its store has lost messages"))
	}
	r.checker.Check = check
	r.generation = rand.Uint64()
	r.becomeFollowerLocked()
	return nil
}

func (r *Replica) becomeFollowerLocked() {
	r.divergence = inSync
	r.cause = nil
	r.consumers = make(map[uint64]*Consumer)
	for c := range r.stream.consumers.log.storedLocked {
		r.consumers[c.stored.id] = c
	}
}
