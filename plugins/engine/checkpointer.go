package engine

import (
	"context"

	"github.com/trellismq/trellis/plugins/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// checkpointer manages the life cycle of a stream's checkpoint log. Small streams, and streams in volatile stores,
// have none. Package checkpoint decides what the log contains.
type checkpointer struct {
	stream *Stream
	phase  checkpointPhase
	log    checkpoint.Log
}

type checkpointPhase uint8

const (
	checkpointsNone     checkpointPhase = iota // there is no log
	checkpointsPlacing                         // the log is being entered in the catalogue
	checkpointsPlaced                          // the next record creates the log
	checkpointsActive                          // the log exists
	checkpointsInvalid                         // the log exists but is useless; the next write batch drops it
	checkpointsDisabled                        // nothing more is written
)

func (k *checkpointer) dropOp() storage.Op {
	return storage.Op{Kind: storage.Drop, Log: k.stream.id.Log(layout.Checkpoints)}
}

// dueLocked reports whether a new chunk should be written.
func (k *checkpointer) dueLocked(eager bool) bool {
	s := k.stream
	return s.store.persistent && k.log.Due(s.state.Last, s.engine.checkpointTuning, eager)
}

// tooLongLocked reports whether the log needs compacting, given the size below which it never does.
func (k *checkpointer) tooLongLocked(minBytes uint64) bool {
	return k.phase == checkpointsActive && k.log.TooLong(k.stream.index, minBytes)
}

// extendLocked adds the checkpoint log's share to a write batch that is being submitted.
func (k *checkpointer) extendLocked(wb *writeBatch) {
	s := k.stream
	switch k.phase {
	case checkpointsNone:
		if k.dueLocked(wb.eagerCheckpoint) {
			k.phase = checkpointsPlacing
			s.engine.tasks.Go(func() { placeCheckpoints(s) })
		}
	case checkpointsInvalid:
		k.phase = checkpointsPlaced
		wb.addOps(k.dropOp())
	case checkpointsPlaced, checkpointsActive:
		state := checkpoint.Stream{Index: s.index, First: s.state.First, Last: s.state.Last}
		tuning := s.engine.checkpointTuning
		if wb.trim {
			tuning.MinLogBytes = min(tuning.MinLogBytes, trimmedLogBytes)
		}
		update := k.log.Next(wb.checkpointRecord.Payload, state, wb.removed, tuning, wb.eagerCheckpoint)
		wb.checkpointRecord = update.Record
		if update.TruncateBefore != 0 {
			wb.addOps(storeio.TruncateBefore(s.id.Log(layout.Checkpoints), update.TruncateBefore))
		}
		if len(update.Record.Payload) > 0 && k.phase == checkpointsPlaced {
			k.phase, wb.createCheckpointLog = checkpointsActive, true
		}
	}
}

// dropLocked deletes the log for good, as part of the write batch that deletes the stream.
func (k *checkpointer) dropLocked(wb *writeBatch) {
	if k.phase == checkpointsActive || k.phase == checkpointsInvalid {
		wb.addOps(k.dropOp())
	}
	k.phase = checkpointsDisabled
}

// restartLocked starts over without a log, after the stream has moved to another store.
func (k *checkpointer) restartLocked() {
	k.phase, k.log = checkpointsNone, checkpoint.Log{}
	k.stream.index.ClearSavedNames()
}

// catchUpCheckpoints writes chunks, some per write batch, until the log covers nearly all messages or writing fails.
func catchUpCheckpoints(ctx context.Context, s *Stream) {
	for k := &s.checkpoints; ; {
		s.mu.Lock()
		switch {
		case s.stopped != nil || k.phase == checkpointsPlacing || k.phase == checkpointsDisabled || !k.dueLocked(true):
			s.mu.Unlock()
			return
		case k.phase == checkpointsNone:
			k.phase = checkpointsPlacing
			s.mu.Unlock()
			placeCheckpoints(s)
		default:
			s.writer.batchLocked().eagerCheckpoint = true
			if s.writer.flushAndUnlock(ctx) != nil {
				return
			}
		}
	}
}

// placeCheckpoints enters the log in the catalogue. That takes a sync, so it runs without the stream's lock.
func placeCheckpoints(s *Stream) {
	s.mu.Lock()
	store := s.store.name
	s.mu.Unlock()
	err := s.place(layout.Checkpoints, store)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch k := &s.checkpoints; {
	case err != nil:
		s.logger().Warn("Checkpoints are disabled, the next start will read all messages", "error", err)
		k.phase = checkpointsDisabled
	case k.phase == checkpointsPlacing:
		k.phase = checkpointsPlaced
	case k.phase == checkpointsDisabled: // the stream was deleted meanwhile
		_ = s.engine.stores.Forget(s.id.Log(layout.Checkpoints)) // a stale entry is harmless
	}
}
