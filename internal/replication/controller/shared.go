package controller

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

// AttachStore loads and serves the streams of a shared store that this server has just taken over.
func (f *Feed) AttachStore(ctx context.Context, store string) error {
	c := f.controller
	c.shared.mu.Lock()
	defer c.shared.mu.Unlock()
	streams, err := c.options.Engine.LoadStore(ctx, store)
	if err != nil {
		return err
	}
	if c.shared.attached == nil {
		c.shared.attached = make(map[string]bool)
	}
	c.shared.attached[store] = true
	for _, plain := range streams {
		id := meta.ID(plain.ID())
		a := f.meta.Get(id)
		if c.owns(plain.Name()) && (a == nil || a.Deleted && len(a.Obsolete) == 0) {
			c.addStray(&Stray{ID: id, Name: plain.Name(), Stream: plain, SharedStore: store})
		}
	}
	c.wakeAll()
	f.poke()
	return nil
}

// DetachStore stops serving the streams of a shared store, and unloads them. Their data stays in the store.
func (f *Feed) DetachStore(ctx context.Context, store string) {
	c := f.controller
	c.shared.mu.Lock()
	defer c.shared.mu.Unlock()
	delete(c.shared.attached, store)
	c.mu.Lock()
	maps.DeleteFunc(c.strays, func(_ meta.ID, s *Stray) bool { return s.SharedStore == store })
	c.mu.Unlock()
	for _, local := range c.Copies() {
		if local.Assignment().SharedStore == store {
			local.suspend()
			local.stream.Store(nil)
			local.Wake()
		}
	}
	if err := c.options.Engine.UnloadStore(ctx, store); err != nil { // expected if the store was fenced
		c.log.Debug("The streams of a shared store were not closed properly", "store", store, "error", err)
	}
}

// reconcileShared is reconcile for a stream in a shared store.
func (c *Copy) reconcileShared(ctx context.Context, store string) error {
	owner := c.controller
	owner.shared.mu.RLock()
	defer owner.shared.mu.RUnlock()
	switch a := c.Assignment(); {
	case owner.Trust() == Unknown:
		return nil
	case a.Role(owner.server) == meta.Unrelated: // the data belongs to the store's new owner
		c.suspend()
		owner.forget(c, a, nil)
		return nil
	case !owner.shared.attached[store]:
		return fmt.Errorf("%w for the shared store %q", ErrWaiting, store)
	case c.Stream() == nil:
		c.findData()
	}
	return c.converge(ctx)
}
