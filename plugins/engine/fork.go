package engine

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/trellismq/trellis/internal/base/fork"
	"github.com/trellismq/trellis/plugins/engine/internal/catchup"
	"github.com/trellismq/trellis/plugins/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// KeepForked must succeed before a copy of a stream is overwritten or deleted in favour of another server's. It saves
// the messages that the survivor may never have had in a stray, in the same store. It does nothing in a volatile store.
// Internal use: only the server's replication needs it. The last three arguments are the fields of a fork.Survivor.
func (e *Engine) KeepForked(
	ctx context.Context, local StoredReplica,
	fetch func(context.Context, []byte) ([]byte, error), relation uint8, config []byte,
) error {
	survivor := fork.Survivor{Fetch: fetch, Relation: fork.Relation(relation), Config: config}
	session, err := e.stores.Open(ctx, local.Store)
	if err != nil {
		return err
	}
	defer session.Close(ctx) //nolint:errcheck // its last write was durable
	if session.Description.Capabilities&storage.Persistent == 0 {
		return nil
	}
	k := forkKeeper{
		engine: e, local: local, survivor: survivor, limits: session.Description.Limits, gauge: session.Opening.Gauge,
	}
	k.copier = catchup.Copier{
		ID: local.ID, Store: storeio.NewLocal(numbered(&session)), Fetch: survivor.Fetch,
		BatchBytes: min(cmp.Or(k.limits.Batch/2, maxReplicatedBatchBytes), maxReplicatedBatchBytes),
	}
	return k.run(ctx)
}

// AnswerComparison serves the requests of KeepForked on the survivor's server. Internal use, like KeepForked.
func (e *Engine) AnswerComparison(ctx context.Context, s *Stream, request []byte) ([]byte, error) {
	source := catchup.Source{ID: s.id, Store: copyReader{&s.store, s, s.dropLost}}
	return source.AnswerComparison(ctx, request, s.documentKey())
}

// KeepLogged stores the messages of batches that the replica will never follow, so that KeepForked finds them. CatchUp
// or Salvage must follow.
func (r *Replica) KeepLogged(ctx context.Context, batches iter.Seq2[[]storage.Op, error]) error {
	return r.keepMessages(ctx, batches)
}

// forkKeeper is one call of KeepForked.
type forkKeeper struct {
	engine   *Engine
	local    StoredReplica
	survivor fork.Survivor
	limits   storage.Limits
	gauge    storage.Gauge
	copier   catchup.Copier
}

func (k *forkKeeper) run(ctx context.Context) error {
	messages, err := storeio.LogState(ctx, k.copier.Store, k.copier.ID.Log(layout.Messages))
	if messages == nil || messages.Count == 0 {
		return err
	}
	newest, err := k.copier.NewestReadable(ctx, storage.Range{First: max(messages.First, 1), Last: messages.Last})
	if newest == nil {
		return err
	}
	var found catchup.Fork
	if k.survivor.Fetch != nil {
		found, err = k.copier.FindFork(ctx, newest.Seq)
	}
	if err != nil || found.Common == newest.Seq {
		return err
	}
	absent := storage.Range{First: max(found.Common+1, messages.First), Last: newest.Seq}
	if !found.Conflict {
		removed, err := k.survivorHasRemoved(ctx, absent)
		if removed || err != nil {
			return err
		}
	}
	if err := k.keep(ctx, absent, newest.Time); err != nil {
		return fmt.Errorf("keeping messages %d to %d of another history: %w", absent.First, absent.Last, err)
	}
	return nil
}

// survivorHasRemoved reports whether the survivor has had some messages that it lacks now.
func (k *forkKeeper) survivorHasRemoved(ctx context.Context, absent storage.Range) (bool, error) {
	if k.survivor.Relation == fork.OtherHistory {
		return false, nil
	}
	last, stored, err := k.copier.FetchEnd(ctx)
	if err != nil {
		return false, err
	}
	document, err := decodeDocument[streamDocument](stored)
	reaches := last >= absent.Last || k.survivor.Relation == fork.SameHistory // its Raft log has the rest
	return reaches && !document.Dropped.Overlaps(absent), err
}

// keep creates the stray. Its ID follows from its messages, so an attempt after a crash finds what the last one left.
func (k *forkKeeper) keep(ctx context.Context, messages storage.Range, lastTime int64) error {
	e := k.engine
	sum := sha256.Sum256(fmt.Append(nil, k.local.ID, messages, lastTime))
	id := layout.StreamID(sum[:len(k.local.ID)])
	e.mu.Lock()
	exists := e.streams[id] != nil
	e.mu.Unlock()
	if exists {
		return nil
	}
	name := k.local.Name
	name.Kind = fork.StrayKind(name.Kind)
	name.Stream = fmt.Sprintf("%s.%x", name.Stream, id[:4])
	value, err := json.Marshal(streamDocument{
		Name: name, Created: e.clock.Now(), Config: k.survivor.Config,
		Settings: Settings{Store: k.local.Store, Sealed: true},
	})
	if err != nil {
		return err
	}
	if err := k.discard(ctx, id); err != nil {
		return err
	}
	document := storeio.PutDocument(id.StreamKey(), value, initialRevision)
	if err := k.write(ctx, id, name, messages, document); err != nil {
		return errors.Join(err, k.discard(ctx, id))
	}
	stray, err := e.loadStream(ctx, id, k.local.Store, &document.Document)
	if err != nil {
		return err
	}
	stray.logger().Error("Kept messages of another history in a stray; run `trellis doctor`",
		"first", messages.First, "last", messages.Last)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.streams[id] = stray
	return nil
}

// write stores the document last, since that makes the logs a stream.
func (k *forkKeeper) write(
	ctx context.Context, id layout.StreamID, name Name, messages storage.Range, document storage.Op,
) error {
	var ops []storage.Op
	for _, log := range layout.RequiredLogs {
		label := name.label(log)
		if limit := k.limits.Label; limit > 0 && len(label) > limit {
			label = strings.ToValidUTF8(label[:limit], "")
		}
		if err := k.engine.stores.Place(id.Log(log), k.local.Store, label); err != nil {
			return err
		}
		ops = append(ops, storage.Op{Kind: storage.Create, Log: id.Log(log), Label: label})
	}
	ops = append(ops, storeio.TruncateBefore(id.Log(layout.Messages), messages.First))
	if err := k.copier.Store.Apply(ctx, ops...); err != nil {
		return err
	}
	if err := k.copier.CopyReadable(ctx, messages, id.Log(layout.Messages), k.gauge); err != nil {
		return err
	}
	return k.copier.Store.Apply(ctx, document)
}

// discard deletes an unfinished stray.
func (k *forkKeeper) discard(ctx context.Context, id layout.StreamID) error {
	if err := k.copier.Store.Do(ctx, func(s *storeio.Session) error { return s.Discard(ctx, id) }); err != nil {
		return err
	}
	return k.engine.forget(id)
}
