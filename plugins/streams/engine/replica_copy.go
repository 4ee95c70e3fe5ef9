package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/catchup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// CopySource is another replica of the same stream.
type CopySource interface {
	// Fetch sends a request to its Answer method, and returns the response.
	Fetch(ctx context.Context, request []byte) ([]byte, error)
	// Cut is Fetch, but has the request answered between two batches, with the earlier ones readable in the store.
	Cut(ctx context.Context, request []byte) ([]byte, error)
	// Diverged reports that the local messages may belong to another history, and must not be kept.
	Diverged() bool
}

// CatchUp makes a follower a copy of another replica, and keeps the messages that it already has. Afterwards it must
// follow the batches after the last Cut. After an error the replica is incomplete, and the next call resumes the copy.
func (r *Replica) CatchUp(ctx context.Context, source CopySource) error {
	defer r.outdateMove()
	s := r.stream
	if err := r.quiesce(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	_ = r.failLocked(errors.New("it is catching up"))
	s.mu.Unlock()
	c := r.copier(source.Fetch)
	if !source.Diverged() {
		_ = r.Repair(ctx) // the copy replaces or removes what remains damaged
	}
	meter := r.beginMetering()
	c.BeforeMessages = meter.beforeWrite
	if err := r.beginCopy(ctx, source.Diverged()); err != nil {
		meter.report(s.engine.ctx)
		return err
	}
	r.source.Store(&c.Fetch) // a new member has no others to repair its copy from
	defer r.source.Store(nil)
	_ = r.announceLimits(ctx, source.Fetch) // the source may not be the leader
	err := c.Copy(ctx, source.Cut)
	meter.report(s.engine.ctx) // what a cancelled copy has written stays
	if err != nil {
		return err
	}
	s.store.Losses.ForgetCut()
	s.mu.Lock()
	outdated := s.index
	s.mu.Unlock()
	loadErr := r.reload(ctx)
	s.mu.Lock()
	differsFrom, differs := c.Verify(s.index)
	differs = differs && s.index != outdated && s.index.Err() == nil && !errors.Is(loadErr, ErrUnavailable)
	if loadErr == nil && differs {
		loadErr = r.failLocked(fmt.Errorf("its messages from %d on differ from the source's", differsFrom))
	}
	s.mu.Unlock()
	if loadErr != nil && differs && ctx.Err() == nil {
		if err := c.CheckReplaceable(ctx, storage.Range{First: differsFrom, Last: storage.MaxSequence}); err != nil {
			return errors.Join(loadErr, err)
		}
		discard := storage.Op{Kind: storage.TruncateAfter, Log: s.id.Log(layout.Messages), Seq: differsFrom - 1}
		return errors.Join(loadErr, r.local.Apply(ctx, discard, r.initialDocumentOp(Settings{}, nil, true)))
	}
	if loadErr != nil {
		return loadErr
	}
	return r.writeCheckpoints(ctx)
}

// writeCheckpoints brings the checkpoint log of a fresh copy up to date, since no batch may follow that would.
func (r *Replica) writeCheckpoints(ctx context.Context) error {
	s := r.stream
	for k := &s.checkpoints; ; {
		s.mu.Lock()
		if k.phase == checkpointsDisabled || k.phase == checkpointsPlacing || !k.dueLocked(checkpoint.Restart) {
			s.mu.Unlock()
			return r.local.Apply(ctx, s.noOp()) // makes them durable
		}
		if k.phase == checkpointsNone {
			k.phase = checkpointsPlacing
			s.mu.Unlock()
			s.placeCheckpoints()
			continue
		}
		wb := writeBatch{stream: s, occasion: checkpoint.Restart}
		k.extendLocked(&wb)
		wb.finishOps()
		err := s.index.Err()
		s.mu.Unlock()
		if err == nil {
			err = r.local.Write(ctx, storage.Deferred, wb.batch.Ops...)
		}
		if err != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			return r.failLocked(err)
		}
		for _, callback := range wb.callbacks {
			callback(nil)
		}
	}
}

// lacksExtents reports whether much of a loaded index is not in pages. A follower has no other occasion
// to write them unless batches follow.
func (r *Replica) lacksExtents() bool {
	s := r.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.checkpoints.extentDueLocked(checkpoint.Restart)
}

func (r *Replica) copier(fetch catchup.Call) *catchup.Copier {
	s := r.stream
	return &catchup.Copier{ID: s.id, Store: r.local, Repairing: &s.store, BatchBytes: r.copyBytes, Fetch: fetch}
}

// beginCopy marks the stored replica as incomplete, and drops the checkpoint log, which would not match the copy.
func (r *Replica) beginCopy(ctx context.Context, discard bool) error {
	s := r.stream
	ops, err := r.missingLogOps(ctx)
	if err != nil {
		return err
	}
	checkpoints, err := storeio.LogState(ctx, &s.store, s.id.Log(layout.Checkpoints))
	if err != nil {
		return err
	}
	if discard {
		ops = append(ops, storage.Op{Kind: storage.TruncateAfter, Log: s.id.Log(layout.Messages)})
	}
	if checkpoints != nil {
		ops = append(ops, storage.Op{Kind: storage.Drop, Log: s.id.Log(layout.Checkpoints)})
	}
	return r.local.Apply(ctx, append(ops, r.initialDocumentOp(Settings{}, nil, true))...)
}

// Answer serves a request of another replica that is catching up or repairing a message.
func (r *Replica) Answer(ctx context.Context, request []byte) ([]byte, error) {
	s := r.stream
	source := catchup.Source{
		ID: s.id, Store: copyReader{&s.store, s, s.dropLost}, Unrepaired: r.local, Copying: r.copying,
		Status: r.sourceStatus, ListIndex: r.listIndex, Restrict: r.restrict,
	}
	response, err := source.Answer(ctx, request)
	if d, ok := catchup.DamageIn(err); ok && d.Log != layout.Messages && r.Repair(ctx) == nil {
		return source.Answer(ctx, request)
	}
	return response, err
}

// copying reports whether the stored replica is marked as incomplete.
func (r *Replica) copying(ctx context.Context) bool {
	d, _ := storeio.Document(ctx, r.local, r.stream.id.ReplicaKey()) // in doubt, it is not
	if d == nil {
		return false
	}
	document, err := decodeDocument[streamDocument](d)
	return err == nil && document.Incomplete
}

func (r *Replica) sourceStatus() (catchup.Status, error) {
	r.stream.mu.Lock()
	defer r.stream.mu.Unlock()
	return r.sourceStatusLocked()
}

func (r *Replica) sourceStatusLocked() (catchup.Status, error) {
	s := r.stream
	if s.stopped == ErrClosed {
		return catchup.Status{}, ErrClosed
	}
	if r.divergence >= contentsAhead {
		return catchup.Status{}, ErrIncomplete
	}
	return catchup.Status{Generation: r.generation, Check: r.checker.Check, Compress: s.settings.Compress}, nil
}

// listIndex describes a part of the index, and returns when that state is committed.
func (r *Replica) listIndex(ctx context.Context, part storage.Range) (catchup.IndexPage, catchup.Status, error) {
	s := r.stream
	if err := s.dropUnindexed(ctx); err != nil {
		return catchup.IndexPage{}, catchup.Status{}, err
	}
	var page catchup.IndexPage
	var pins index.Pins
	s.mu.Lock()
	status, err := r.sourceStatusLocked()
	if err == nil {
		err = s.queryLocked(&pins, func() { page = catchup.ListIndex(s.index, part) })
	}
	if err == nil { // the stream may have been unlocked
		status, err = r.sourceStatusLocked()
	}
	pins.Release()
	if err != nil {
		s.mu.Unlock()
		return catchup.IndexPage{}, status, err
	}
	return page, status, s.writer.flushAndUnlock(ctx)
}
