package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// This file follows the local stores that a reload removes or brings back.

var errStoreReturned = fmt.Errorf("%w for the data of a store that has returned", ErrWaiting)

// StoreClosed closes the copies in a store. They wait for its return.
func (c *Controller) StoreClosed(ctx context.Context, store string) {
	inStore := func(s *engine.Stream) bool { return s != nil && s.Settings().Store == store }
	gone := make(map[meta.ID]bool)
	for _, s := range c.Strays() {
		gone[s.ID] = inStore(s.Stream)
	}
	c.mu.Lock()
	maps.DeleteFunc(c.strays, func(id meta.ID, _ *Stray) bool { return gone[id] })
	c.mu.Unlock()
	for _, local := range c.Copies() {
		if inStore(local.Stream()) {
			local.storeChanged.Store(true)
			_ = local.Reconcile(ctx) // it ends with the missing store, which the copy reports
		}
	}
}

// StoreReturned takes over the streams and replicas that the engine has found in a store.
func (c *Controller) StoreReturned(streams []*engine.Stream, replicas []engine.StoredReplica) {
	for _, plain := range streams {
		c.takeOver(&Stray{ID: plain.ID(), Name: plain.Name(), Stream: plain})
	}
	for _, r := range replicas {
		c.takeOver(&Stray{ID: r.ID, Name: r.Name, replicaStore: r.Store})
	}
}

// takeOver gives data to its copy, or keeps it as a stray.
func (c *Controller) takeOver(found *Stray) {
	c.mu.Lock()
	local := c.copies[found.ID]
	if local == nil && c.owns(found.Name) {
		c.strays[found.ID] = found
	}
	c.mu.Unlock()
	if local != nil {
		local.storeChanged.Store(true)
		local.Wake()
	}
}

// checkReplaceable must succeed before an empty replica is created. If this server has a copy in a store that is not
// configured, the new replica takes its place in the catalogue, and that copy is not used again when its store returns.
// So another server must first confirm that it has all committed messages.
func (c *Copy) checkReplaceable(ctx context.Context, a *meta.Assignment) error {
	owner := c.controller
	store, missing := owner.options.Engine.MissingStore(c.id)
	network := cmp.Or(owner.network.Load(), owner.options.Transport)
	switch {
	case !missing:
		return nil
	case a.Memory:
		// No copy can return with the store.
		return nil
	case network == nil:
		// No other server can be asked.
		return nil
	}
	remote := remoteSurvivor{network: network, request: survivorRequest{ID: c.id, Replaces: true}}
	for _, server := range a.Holders() {
		if server == owner.server {
			continue
		}
		if _, err := remote.call(ctx, server, nil); err == nil {
			return nil
		}
	}
	return fmt.Errorf("store %q is not configured, and may hold messages that no other server has", store)
}

// followStore looks for the copy's data again if its store has closed or returned.
func (c *Copy) followStore(ctx context.Context) {
	changed := c.storeChanged.Swap(false)
	if changed {
		c.close(ctx)
		c.leading.Store(false)
		c.findData()
	}
}
