package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// errOutdated ends a round whose assignment has been replaced. The new one starts another.
var errOutdated = fmt.Errorf("%w for the latest assignment", ErrWaiting)

// sharedStores tracks the shared stores that this server has open. Their streams are plain streams, which another
// server loads when it takes the store over.
type sharedStores struct {
	// mu is held for reading while a copy in a shared store is reconciled, and for writing while a store comes or goes.
	mu       wait.RWMutex
	attached map[string]bool
	unserved unservedCopies
	// withheld maps the ID of each stream that waits for [Feed.ServeWithheld] to its store. It is not guarded by mu.
	withheld sync.Map
}

// mayServe reports whether a stream's store is attached, and the stream is not withheld. The caller holds mu.
func (s *sharedStores) mayServe(a *meta.Assignment) bool {
	_, isWithheld := s.withheld.Load(a.ID)
	return s.attached[a.SharedStore] && !isWithheld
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

// AttachStore loads and serves the streams of a shared store that this server has just taken over. It calls
// loaded between the two steps. The streams which that returns are not served until [Feed.ServeWithheld].
func (f *Feed) AttachStore(
	ctx context.Context, store string, loaded func(streams []meta.ID) (withheld []meta.ID),
) error {
	c := f.controller
	c.shared.mu.Lock()
	defer c.shared.mu.Unlock()
	stored := make(map[meta.ID]bool)
	statusOf := func(id [15]byte) engine.CopyStatus {
		stored[id] = true
		return f.copyStatus(id, store)
	}
	streams, err := c.options.Engine.LoadCurrentCopies(ctx, store, statusOf)
	if err != nil {
		return err
	}
	if err := c.findUnservedCopies(ctx, store, stored); err != nil {
		return errors.Join(err, c.options.Engine.UnloadStore(ctx, store))
	}
	var ids []meta.ID
	for _, plain := range streams {
		ids = append(ids, plain.ID())
	}
	for _, id := range loaded(ids) {
		c.shared.withheld.Store(id, store)
	}
	if c.shared.attached == nil {
		c.shared.attached = make(map[string]bool)
	}
	c.shared.attached[store] = true
	for _, plain := range streams {
		id := meta.ID(plain.ID())
		a := f.meta.Get(id)
		unassigned := a == nil || a.Deleted && len(a.Obsolete) == 0
		if c.owns(plain.Name()) && (unassigned || servedElsewhere(a, store)) {
			c.addStray(&Stray{ID: id, Name: plain.Name(), Stream: plain, SharedStore: store})
		}
	}
	c.wakeAll()
	f.poke()
	return nil
}

// ServeWithheld lets some streams be served that AttachStore has withheld. await returns when that has been tried.
func (f *Feed) ServeWithheld(ids []meta.ID) (await func(context.Context)) {
	var copies []*Copy
	for _, id := range ids {
		f.controller.shared.withheld.Delete(id)
		if local := f.controller.Copy(id); local != nil {
			local.Wake()
			copies = append(copies, local)
		}
	}
	return func(ctx context.Context) {
		for _, local := range copies {
			_ = local.Reconcile(ctx) // the copy logs its failure, and tries again
		}
	}
}

// copyStatus says whether a stream's copy in a shared store counts.
func (f *Feed) copyStatus(id meta.ID, store string) engine.CopyStatus {
	a := f.meta.Get(id)
	switch {
	case a == nil && !f.meta.Disowns(id):
		return engine.UnknownCopy
	case a == nil || a.Deleted:
		return engine.DeletedCopy
	case a.SharedStore == store:
		return engine.CurrentCopy
	}
	return engine.StaleCopy
}

// DetachStore stops serving the streams of a shared store, and unloads them. Their data stays in the store.
func (f *Feed) DetachStore(ctx context.Context, store string) {
	c := f.controller
	c.shared.mu.Lock()
	defer c.shared.mu.Unlock()
	delete(c.shared.attached, store)
	for id, in := range c.shared.withheld.Range {
		if in == store {
			c.shared.withheld.Delete(id)
		}
	}
	c.shared.unserved.forget(func(u UnservedCopy) bool { return u.Store == store })
	c.mu.Lock()
	maps.DeleteFunc(c.strays, func(_ meta.ID, s *Stray) bool { return s.SharedStore == store })
	c.mu.Unlock()
	for _, local := range c.Copies() {
		if attempt := local.move.shared.attempt.Load(); attempt != nil && attempt.held.Store == store {
			local.endSharedAttempt(ctx)
			local.Wake()
		}
		if plain := local.Stream(); plain != nil && plain.Settings().Store == store {
			local.suspend()
			local.stream.Store(nil)
			local.Wake()
		}
	}
	if err := c.options.Engine.UnloadStore(ctx, store); err != nil { // expected if the store was fenced
		c.log.Debug("The streams of a shared store were not closed properly", "store", store, "error", err)
	}
}

// usesSharedStore reports whether a stream is in a shared store, or has reached the server that moves it into one.
func usesSharedStore(a *meta.Assignment) bool {
	return a.SharedStore != "" || a.EntersSharedStore() && a.Change == nil
}

// reconcileShared is reconcile for a stream that uses a shared store, or has until now.
func (c *Copy) reconcileShared(ctx context.Context) error {
	owner := c.controller
	owner.shared.mu.RLock()
	defer owner.shared.mu.RUnlock()
	if owner.Trust() == Unknown {
		return nil
	}
	a := c.Assignment()
	moves := usesSharedStore(a) && a.MovesShared() && a.Role(owner.server) == meta.Member && !owner.removed.Load()
	if attempt := c.move.shared.attempt.Load(); attempt != nil && (!moves || attempt.revision != a.StoreMove.Revision) {
		c.endSharedAttempt(ctx)
	}
	if latest := owner.options.Moves.Get(c.id); latest != nil && !a.Deleted && latest.Revision != a.Revision {
		return errOutdated // it may be from before this server's own switch
	}
	if err := c.settleSharedMove(ctx, a); err != nil {
		return err
	}
	switch {
	case a.SharedStore == "":
	case a.Role(owner.server) == meta.Unrelated: // the data belongs to the store's new owner
		c.suspend()
		owner.forget(c, a, c.localStray(a.SharedStore))
		return nil
	case !owner.shared.mayServe(a):
		c.suspend()
		return fmt.Errorf("%w for the shared store %q", ErrWaiting, a.SharedStore)
	default:
		if err := c.findSharedData(ctx, a); err != nil {
			return err
		}
	}
	err := c.converge(ctx, a)
	c.sweepSharedStore(ctx, a)
	if err == nil && moves && c.Replica() == nil && c.Leads() {
		c.advanceSharedMove(ctx, a)
	}
	return err
}

// localStray describes the data that a copy has outside a shared store, or returns nil if there is none.
func (c *Copy) localStray(shared string) *Stray {
	if plain := c.Stream(); plain != nil && plain.Settings().Store == shared {
		return nil
	}
	return c.stray()
}
