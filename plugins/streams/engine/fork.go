package engine

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/catchup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/epochs"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/sdk/storage"
)

// forkKeeper is one call of fork.Service.Keep.
type forkKeeper struct {
	engine   *Engine
	local    fork.Copy
	survivor fork.Survivor
	limits   storage.Limits
	gauge    storage.Gauge
	copier   catchup.Copier
	document streamDocument // the local one
}

// run saves in a stray the local messages that the survivor may never have had. Only the stored messages decide whether
// there is a stray, which then also gets the later ones that are only in the Raft log. The caller then overwrites or
// deletes the local copy, unless there is an error.
func (k *forkKeeper) run(ctx context.Context) error {
	if err := k.readDocument(ctx); err != nil {
		return err
	}
	if k.survivor.Deleted && !k.document.Listed {
		// A user has deleted the stream, and with it these messages. A copy that doctor has listed is the exception:
		// only an operator may give that up.
		return nil
	}
	messages, err := storeio.LogState(ctx, k.copier.Store, k.copier.ID.Log(layout.Messages))
	if err != nil {
		return err
	}
	if messages == nil || messages.Count == 0 {
		// The store has no message of the stream.
		return nil
	}
	first := max(messages.First, 1)
	newest, err := k.copier.NewestReadable(ctx, storage.Range{First: first, Last: messages.Last})
	if err != nil {
		return err
	}
	if newest == nil {
		// All local messages are damaged, and a stray cannot hold a damaged one.
		return nil
	}
	shared, err := k.lastShared(ctx, storage.Range{First: first, Last: newest.Seq})
	if err != nil {
		return err
	}
	if shared == newest.Seq {
		// The survivor has had all readable ones, so there is nothing to keep.
		return nil
	}
	absent := storage.Range{First: max(shared+1, first), Last: newest.Seq}
	if err := k.keep(ctx, absent, newest.Time); err != nil {
		return fmt.Errorf("keeping messages %d to %d of another history: %w", absent.First, absent.Last, err)
	}
	return nil
}

// lastShared returns the sequence up to which the survivor has, or has had, the local messages. That is 0 for none, and
// at most local.Last.
func (k *forkKeeper) lastShared(ctx context.Context, local storage.Range) (uint64, error) {
	if k.survivor.Fetch == nil {
		// The other history lacks the stream, so it has none of the messages.
		return 0, nil
	}
	found, err := k.copier.FindFork(ctx, local.Last)
	switch {
	case err != nil:
		return 0, err
	case found.Common == local.Last:
		// Both have the newest local message, and so the same history up to it.
		return found.Common, nil
	case found.Conflict:
		// The survivor has another message under some sequence, which proves that the histories have forked. Only the
		// messages up to the last equal one are certain to be from before the fork.
		return found.Common, nil
	}
	// The survivor lacks the later messages without contradicting them. It may never have had them, or it may have
	// removed them since, as a work queue or a bucket does.
	absent := storage.Range{First: max(found.Common+1, local.First), Last: local.Last}
	removed, err := k.lastRemovedBySurvivor(ctx, absent)
	if err != nil {
		return 0, err
	}
	return max(found.Common, removed), nil
}

// readDocument reads the local document. One that is damaged or missing counts as that of an unfinished copy.
func (k *forkKeeper) readDocument(ctx context.Context) error {
	d, err := readableDocument(ctx, k.copier.Store, k.copier.ID)
	if d == nil {
		k.document.Incomplete = true
		return err
	}
	k.document, err = decodeDocument[streamDocument](d)
	return err
}

// readableDocument returns the document of a stream or replica, or nil if it is damaged or missing.
func readableDocument(ctx context.Context, store storage.Reader, id layout.StreamID) (*storage.Document, error) {
	for _, key := range [][]byte{id.ReplicaKey(), id.StreamKey()} {
		d, err := storeio.Document(ctx, store, key)
		if err != nil && !isDamage(err) {
			return nil, err
		}
		if d != nil && json.Valid(d.Value) {
			return d, nil
		}
	}
	return nil, nil
}

func isDamage(err error) bool {
	_, damaged := errors.AsType[*storage.DamageError](err)
	return damaged
}

// lastRemovedBySurvivor returns the sequence up to which the survivor has had the messages that it lacks now, or 0.
func (k *forkKeeper) lastRemovedBySurvivor(ctx context.Context, absent storage.Range) (uint64, error) {
	last, stored, err := k.copier.FetchEnd(ctx)
	if err != nil {
		return 0, err
	}
	theirs, err := decodeDocument[streamDocument](stored)
	if err != nil {
		return 0, err
	}
	for _, lost := range theirs.Dropped {
		lost = storage.Range{First: max(lost.First, absent.First), Last: min(lost.Last, absent.Last)}
		if held, err := k.copier.NewestReadable(ctx, lost); held != nil || err != nil {
			return 0, err
		}
	}
	unfinished, relation := k.document.Incomplete, k.survivor.Relation
	lacksEpochs := unfinished || theirs.Epochs.NeverHad(absent.Last)
	reaches := last >= absent.Last || unfinished && relation == fork.SameHistory // its Raft log has the rest
	if lacksEpochs && reaches && relation != fork.OtherHistory {
		return absent.Last, nil
	}
	return epochs.Common(k.document.Epochs, theirs.Epochs, min(last, absent.Last)), nil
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
	config := k.document.Config
	if len(config) == 0 {
		config = k.survivor.Config
	}
	name := cmp.Or(Name(k.local.Name), k.document.Name)
	name.Kind = fork.StrayKind(name.Kind)
	name.Stream = fmt.Sprintf("%s.%x", name.Stream, id[:4])
	value, err := json.Marshal(streamDocument{
		Name: name, Created: e.clock.Now(), Config: config,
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
		"first", messages.First, "last", stray.State().Last)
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
	if k.local.Logged != nil {
		err := writeAppended(ctx, k.copier.Store, k.copier.ID, id, messages.Last, k.local.Logged(k.copier.Store))
		if err != nil {
			return err
		}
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
