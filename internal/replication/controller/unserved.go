package controller

import (
	"context"
	"slices"
	"sync"

	"github.com/trellismq/trellis/internal/replication/meta"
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
			copies = append(copies, UnservedCopy{ID: id, Store: store})
		}
	}
	c.shared.unserved.add(copies)
	return nil
}

// UnservedCopies returns the unserved copies in the shared stores that this server owns, each with its stream's
// assignment.
func (c *Controller) UnservedCopies() map[UnservedCopy]*meta.Assignment {
	copies := make(map[UnservedCopy]*meta.Assignment)
	for _, u := range c.shared.unserved.list() {
		if a := c.options.Moves.Get(u.ID); a != nil && !a.Deleted && a.SharedStore != u.Store {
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
		if err := c.options.Engine.DiscardUnservedCopy(ctx, id, u.Store); err != nil {
			return true, err
		}
		c.shared.unserved.forget(func(other UnservedCopy) bool { return other == u })
	}
	return found, nil
}
