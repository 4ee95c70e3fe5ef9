package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// A group stores its Raft state before Attach stores the replica. A crash or a failure in between leaves a Raft log
// that no replica uses.

// UnusedRaftLogs returns the store of each Raft log in the catalogue that belongs to none of [Engine.Replicas]. That
// includes the logs of groups that are no streams. Internal use: only the server's replication needs it.
func (e *Engine) UnusedRaftLogs() map[[15]byte]string {
	unused := make(map[[15]byte]string)
	e.stores.Placed(func(logID storage.LogID, store, _ string) {
		if id, log := layout.SplitLogID(logID); log == layout.Raft {
			unused[id] = store
		}
	})
	for _, r := range e.Replicas() {
		delete(unused, r.ID)
	}
	return unused
}

// DiscardUnusedRaftLog deletes a stream's Raft state from a store, unless that holds a replica of the stream or is part
// of its move. The stream's group must not be open in that store. Internal use, like UnusedRaftLogs.
func (e *Engine) DiscardUnusedRaftLog(ctx context.Context, id [15]byte, store string) error {
	if !slices.Contains(e.stores.Names(), store) {
		return nil
	}
	opened, err := e.stores.Open(ctx, store)
	if err == nil {
		session := numbered(&opened)
		err = errors.Join(e.discardUnusedRaftLog(ctx, &session, id, store), storeio.Close(ctx, opened))
	}
	if err != nil {
		return fmt.Errorf("deleting an unused Raft log from store %q: %w", store, err)
	}
	return nil
}

func (e *Engine) discardUnusedRaftLog(
	ctx context.Context, session *storeio.Session, id layout.StreamID, store string,
) error {
	for _, key := range [...][]byte{id.ReplicaKey(), id.MoveKey()} {
		d, err := storeio.Document(ctx, session, key)
		_, damaged := errors.AsType[*storage.DamageError](err)
		if d != nil || damaged {
			return nil
		}
		if err != nil {
			return err
		}
	}
	ops, err := session.DiscardRaftOps(ctx, id)
	if err == nil && len(ops) > 0 {
		err = session.Apply(ctx, ops...)
	}
	if err != nil || e.stores.Where(id.Log(layout.Raft)) != store {
		return err
	}
	return e.stores.Forget(id.Log(layout.Raft))
}
