package engine

import (
	"context"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// sealingStores are Stores of which some encrypt what they hold.
type sealingStores interface{ Sealed(store string) bool }

func (e *Engine) isSealed(store string) bool {
	stores, ok := e.stores.(sealingStores)
	return ok && stores.Sealed(store)
}

// noteErasureLocked logs, once for each store, if the bytes of an erased message stay readable there.
func (s *Stream) noteErasureLocked() {
	e, store := s.engine, s.store.name
	if s.store.erases || !s.store.persistent || e.isSealed(store) {
		return
	}
	_, hasLogged := e.notedErasures.LoadOrStore(store, true)
	if !hasLogged {
		s.logger().Info("The bytes of erased messages remain in this store's own files; seal it to protect them",
			"store", store)
	}
}

// discardCopy deletes the stale copy of a stream from the session's store. If the stream lives in a sealed store, and
// this copy is in clear text, it also has the store erase what the deletion would leave behind.
func (e *Engine) discardCopy(ctx context.Context, s *storeio.Session, id layout.StreamID, stale, live string) error {
	if e.isSealed(live) && !e.isSealed(stale) {
		if err := eraseLogs(ctx, s, id); err != nil {
			return err
		}
	}
	return s.DiscardAll(ctx, id)
}

// eraseLogs empties the logs of a stream. It truncates each first, so that the store clears whole files, and need not
// overwrite single records.
func eraseLogs(ctx context.Context, s *storeio.Session, id layout.StreamID) error {
	logs, err := streamLogs(ctx, s, id)
	if err != nil {
		return err
	}
	var ops []storage.Op
	for _, l := range logs {
		if l.Last > 0 {
			all := []storage.Range{{First: 1, Last: l.Last}}
			ops = append(ops, storeio.TruncateBefore(l.ID, l.Last+1),
				storage.Op{Kind: storage.Remove, Log: l.ID, Ranges: all, Erase: true})
		}
	}
	return s.Apply(ctx, ops...)
}
