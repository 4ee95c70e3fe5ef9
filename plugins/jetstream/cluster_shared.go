package jetstream

import (
	"context"
	"fmt"
	"maps"
	"sync"

	"github.com/trellismq/trellis/internal/replication/meta"
	"github.com/trellismq/trellis/plugins/engine"
)

// sharedStores tracks the shared stores that this server has open. Their streams are plain streams, which another
// server loads when it takes the store over.
type sharedStores struct {
	// mu is held for reading while a copy in a shared store is reconciled, and for writing while a store comes or goes.
	mu       sync.RWMutex
	attached map[string]bool
}

// holding returns the store of a stream if that is an attached one, or "".
func (s *sharedStores) holding(e *engine.Stream) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if store := e.Settings().Store; s.attached[store] {
		return store
	}
	return ""
}

// AttachStore loads and serves the streams of a shared store that this server has just taken over. It is for a server
// in a cluster.
func (js *JetStream) AttachStore(ctx context.Context, store string) error {
	c := js.cluster
	c.shared.mu.Lock()
	defer c.shared.mu.Unlock()
	streams, err := js.Engine.LoadStore(ctx, store)
	if err != nil {
		return err
	}
	if c.shared.attached == nil {
		c.shared.attached = make(map[string]bool)
	}
	c.shared.attached[store] = true
	for _, e := range streams {
		if id := meta.ID(e.ID()); e.Name().Kind == frontendKind && c.Meta.Get(id) == nil {
			c.mu.Lock()
			c.unassigned[id] = &unassignedStream{name: e.Name(), stream: e, sharedStore: store}
			c.mu.Unlock()
		}
	}
	c.wake("")
	js.background(c.adoptUnassigned)
	return nil
}

// DetachStore stops serving the streams of a shared store, and unloads them. Their data stays in the store.
func (js *JetStream) DetachStore(ctx context.Context, store string) {
	c := js.cluster
	c.shared.mu.Lock()
	defer c.shared.mu.Unlock()
	delete(c.shared.attached, store)
	c.mu.Lock()
	maps.DeleteFunc(c.unassigned, func(_ meta.ID, u *unassignedStream) bool { return u.sharedStore == store })
	c.mu.Unlock()
	for _, l := range c.localCopies("") {
		if l.assignment.Load().SharedStore == store {
			l.stop()
			l.engine.Store(nil)
			l.wake()
		}
	}
	if err := js.Engine.UnloadStore(ctx, store); err != nil { // expected if the store was fenced
		js.Log.Debug("The streams of a shared store were not closed properly", "store", store, "error", err)
	}
}

// reconcileShared is reconcile for a stream in a shared store.
func (l *localCopy) reconcileShared(ctx context.Context, a *meta.Assignment) error {
	c := l.cluster
	c.shared.mu.RLock()
	defer c.shared.mu.RUnlock()
	switch {
	case a.Role(c.name) == meta.Unrelated: // the data belongs to the store's new owner
		l.stop()
		c.forget(l, a)
		return nil
	case !c.shared.attached[a.SharedStore]:
		return fmt.Errorf("%w for the shared store %q", errWaiting, a.SharedStore)
	case l.engine.Load() == nil:
		l.findData()
	}
	return l.reconcileData(ctx, a)
}
