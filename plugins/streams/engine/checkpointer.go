package engine

import (
	"context"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// checkpointer manages the life cycle of a stream's checkpoint log. Small streams, and streams in volatile stores,
// have none. Package checkpoint decides what the log contains.
type checkpointer struct {
	stream *Stream
	phase  checkpointPhase
	log    checkpoint.Log
	store  *checkpoint.Store // see storeLocked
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

// storeLocked returns the access to the log for the pages of the index. It is bound to the current session, so the
// pages stay readable while the stream moves to another store. It repairs nothing, since the stream may be locked.
func (k *checkpointer) storeLocked() *checkpoint.Store {
	if k.store != nil {
		return k.store
	}
	s := k.stream
	k.store = &checkpoint.Store{
		Reader: s.store.Store, Log: s.id.Log(layout.Checkpoints), Messages: s.id.Log(layout.Messages),
		OnDamage: s.reportDamagedPage,
	}
	if s.replica != nil {
		k.store.Reader = s.replica.local
	}
	return k.store
}

// remoteChunkBytes is Tuning.ChunkBytes in a store with an object store. A start must read the messages that no chunk
// covers, and should find them on the local disk.
const remoteChunkBytes = 1 << 20

// inputLocked returns the state of the stream that the log describes, and the tuning for its store.
func (k *checkpointer) inputLocked() (checkpoint.Stream, checkpoint.Tuning) {
	s := k.stream
	tuning := s.engine.checkpointTuning
	for _, limit := range [...]int{s.store.limits.Batch / 2, s.store.limits.Record} {
		if limit > 0 {
			tuning.MaxExtent = min(tuning.MaxExtent, uint64(limit)/checkpoint.MaxExtentBytesPerMessage)
		}
	}
	if s.store.remote {
		tuning.ChunkBytes, tuning.Complete = min(tuning.ChunkBytes, remoteChunkBytes), true
	}
	return checkpoint.Stream{Index: s.index, First: s.state.First, Last: s.state.Last}, tuning
}

// dueLocked reports whether a new chunk or extent should be written.
func (k *checkpointer) dueLocked(o checkpoint.Occasion) bool {
	if !k.stream.store.persistent {
		return false
	}
	state, tuning := k.inputLocked()
	return k.log.Due(state, &tuning, o)
}

// needsUpkeepLocked reports whether the log has work for the trimmer.
func (k *checkpointer) needsUpkeepLocked() bool {
	writable := k.phase != checkpointsPlacing && k.phase != checkpointsDisabled
	if k.stream.store.remote && writable && k.dueLocked(checkpoint.Upkeep) { // before a slow stream is uploaded
		return true
	}
	return k.phase == checkpointsActive &&
		(k.log.TooLong(k.stream.index, trimmedLogBytes) || k.extentDueLocked(checkpoint.Upkeep))
}

// extentDueLocked reports whether an extent should be written.
func (k *checkpointer) extentDueLocked(o checkpoint.Occasion) bool {
	state, tuning := k.inputLocked()
	return k.stream.store.persistent && k.log.ExtentDue(state, &tuning, o)
}

// needNextExtentLocked is a probe for the pages that the next batch of the trimmer writes again.
func (k *checkpointer) needNextExtentLocked() {
	if k.phase != checkpointsActive || k.stream.stopped != nil {
		return
	}
	state, tuning := k.inputLocked()
	if first, last := k.log.NextExtent(state, &tuning, checkpoint.Upkeep); last != 0 {
		state.Index.NeedRange(first, last)
	}
}

// extendLocked adds the checkpoint log's share to a write batch that is being submitted.
func (k *checkpointer) extendLocked(wb *writeBatch) {
	s := k.stream
	switch k.phase {
	case checkpointsNone:
		// The next batch may be a follower's last occasion to cover the messages that its store wants to upload.
		if k.dueLocked(wb.occasion) || s.store.remote && s.followingLocked() && s.state.Messages > 0 {
			k.phase = checkpointsPlacing
			s.engine.tasks.Go(func() { s.placeCheckpoints() })
		}
	case checkpointsInvalid:
		k.phase = checkpointsPlaced
		wb.addOps(k.dropOp())
	case checkpointsPlaced, checkpointsActive:
		k.updateLocked(wb)
	}
}

func (k *checkpointer) updateLocked(wb *writeBatch) {
	state, tuning := k.inputLocked()
	state.Store = k.storeLocked()
	if wb.trim {
		tuning.MinLogBytes = min(tuning.MinLogBytes, trimmedLogBytes)
	}
	update := k.log.Next(wb.checkpointRecord.Payload, state, wb.removed, &tuning, wb.occasion)
	wb.checkpointExtent, wb.checkpointRecord = update.Extent, update.Record
	if update.TruncateBefore != 0 {
		wb.addOps(storeio.TruncateBefore(state.Store.Log, update.TruncateBefore))
	}
	if len(update.Remove) > 0 {
		wb.addOps(storage.Op{Kind: storage.Remove, Log: state.Store.Log, Ranges: update.Remove})
	}
	if written := update.Written; written != nil {
		wb.onComplete(func(err error) {
			if err == nil {
				written()
			}
		})
	}
	if len(update.Record.Payload) > 0 && k.phase == checkpointsPlaced {
		k.phase, wb.createCheckpointLog = checkpointsActive, true
	}
}

// dropLocked deletes the log for good, as part of the write batch that deletes the stream.
func (k *checkpointer) dropLocked(wb *writeBatch) {
	if k.phase == checkpointsActive || k.phase == checkpointsInvalid {
		wb.addOps(k.dropOp())
	}
	k.phase = checkpointsDisabled
}

// restartLocked starts over without a log, after the stream has moved to another store. See also takeOverPages.
func (k *checkpointer) restartLocked() {
	*k = checkpointer{stream: k.stream}
	k.stream.index.ClearSavedNames()
}

// catchUpCheckpoints writes chunks and extents, some per write batch, until the log covers nearly all messages
// or writing fails.
func (s *Stream) catchUpCheckpoints(ctx context.Context) {
	for k := &s.checkpoints; ; {
		s.mu.Lock()
		switch {
		case s.stopped != nil || k.phase == checkpointsPlacing || k.phase == checkpointsDisabled,
			!k.dueLocked(checkpoint.Restart):
			s.mu.Unlock()
			return
		case k.phase == checkpointsNone:
			k.phase = checkpointsPlacing
			s.mu.Unlock()
			s.placeCheckpoints()
		default:
			s.writer.batchLocked().occasion = checkpoint.Restart
			if s.writer.flushAndUnlock(ctx) != nil {
				return
			}
		}
	}
}

// placeCheckpoints enters the log in the catalogue. That takes a sync, so it runs without the stream's lock.
func (s *Stream) placeCheckpoints() {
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
		if s.store.remote && !s.followingLocked() {
			s.trimmer.scheduleLocked()
		}
	case k.phase == checkpointsDisabled: // the stream was deleted meanwhile
		_ = s.engine.stores.Forget(s.id.Log(layout.Checkpoints)) // a stale entry is harmless
	}
}
