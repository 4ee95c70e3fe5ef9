package controller

import (
	"context"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// UnservedCopy is a shared store's copy of a stream that the cluster serves from another store. It may be the newer
// one, as when a backup from before the stream's move was restored, so it stays until an operator gives it up.
type UnservedCopy struct {
	ID    meta.ID
	Store string
}

// unservedCopies lists those of the attached stores. It has its own lock, so that a report never waits for a database.
type unservedCopies struct {
	mu     sync.Mutex
	copies []UnservedCopy
}

func (u *unservedCopies) add(copies []UnservedCopy) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.copies = append(u.copies, copies...)
}

func (u *unservedCopies) forget(matches func(UnservedCopy) bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.copies = slices.DeleteFunc(u.copies, matches)
}

func (u *unservedCopies) list() []UnservedCopy {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Clone(u.copies)
}

// findUnservedCopies notes which of a store's streams were not loaded when it was attached.
func (c *Controller) findUnservedCopies(ctx context.Context, store string, stored map[meta.ID]bool) error {
	var copies []UnservedCopy
	for id := range stored {
		found, err := c.options.Engine.HasUnservedCopy(ctx, id, store)
		if err != nil {
			return err
		}
		if found {
			c.markListed(fork.Copy{ID: id, Store: store})
			copies = append(copies, UnservedCopy{ID: id, Store: store})
		}
	}
	c.shared.unserved.add(copies)
	return nil
}

// servedElsewhere reports whether a stream exists, and is not in a shared store.
func servedElsewhere(a *meta.Assignment, store string) bool {
	return a != nil && !a.Deleted && a.SharedStore != store
}

// unloadIfUnserved turns a stray of a shared store into an unserved copy, if another copy has joined the cluster since
// the stray was loaded.
func (f *Feed) unloadIfUnserved(s *Stray) (unserved bool, err error) {
	if s.SharedStore == "" || !servedElsewhere(f.meta.Get(s.ID), s.SharedStore) {
		return false, nil
	}
	c := f.controller
	c.shared.mu.RLock()
	defer c.shared.mu.RUnlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Contains(c.listStrays(), s) { // its store was detached, or a copy has taken it
		return true, nil
	}
	c.dropStray(s.ID)
	c.shared.unserved.add([]UnservedCopy{{ID: s.ID, Store: s.SharedStore}})
	err = engine.UnloadCopy(c.ctx, s.Stream)
	c.markListed(fork.Copy{ID: s.ID, Store: s.SharedStore})
	return true, err
}

// settleUnserved turns the unserved copies of deleted streams into strays of another history.
func (f *Feed) settleUnserved() {
	c := f.controller
	for _, u := range c.shared.unserved.list() {
		a := f.meta.Get(u.ID)
		deleted := (a == nil || a.Deleted) && f.meta.Disowns(u.ID)
		if !deleted {
			continue
		}
		if err := c.keepUnserved(u); err != nil {
			c.log.Debug("Failed to keep the old copy of a deleted stream", "store", u.Store, "error", err)
		}
	}
}

func (c *Controller) keepUnserved(u UnservedCopy) error {
	c.shared.mu.RLock()
	defer c.shared.mu.RUnlock()
	if !c.shared.attached[u.Store] {
		return nil
	}
	err := fork.ServiceOf(c.options.Engine).Keep(c.ctx, fork.Copy{ID: u.ID, Store: u.Store}, fork.Survivor{})
	if err != nil {
		return err
	}
	return c.discardUnserved(c.ctx, u)
}

func (c *Controller) discardUnserved(ctx context.Context, u UnservedCopy) error {
	if err := c.options.Engine.DiscardUnservedCopy(ctx, u.ID, u.Store); err != nil {
		return err
	}
	c.shared.unserved.forget(func(other UnservedCopy) bool { return other == u })
	return nil
}

// UnservedCopies returns the unserved copies in the shared stores that this server owns, each with its stream's
// assignment.
func (c *Controller) UnservedCopies() map[UnservedCopy]*meta.Assignment {
	copies := make(map[UnservedCopy]*meta.Assignment)
	for _, u := range c.shared.unserved.list() {
		if a := c.options.Moves.Get(u.ID); servedElsewhere(a, u.Store) {
			copies[u] = a
		}
	}
	return copies
}

// DiscardUnservedCopies deletes the unserved copies of a stream, and reports whether it had any.
func (c *Controller) DiscardUnservedCopies(ctx context.Context, id meta.ID) (found bool, err error) {
	c.shared.mu.RLock()
	defer c.shared.mu.RUnlock()
	for u := range c.UnservedCopies() {
		if u.ID != id {
			continue
		}
		found = true
		if err := c.discardUnserved(ctx, u); err != nil {
			return true, err
		}
	}
	return found, nil
}
