package meta

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// A shared store may outlast all servers of its cluster. The next cluster knows neither its streams nor its deployed
// transforms until an owner has opened it. So a new server creates no stream meanwhile, since that could take a stored
// stream's name. A database that is down must not stop the other stores, so the wait covers only the first grant.

// firstOpeningWait is how long a new server waits for a database that does not answer.
const firstOpeningWait = 10 * time.Second

// StoresAreJoining reports whether this server is new, and still waits for the contents of a shared store.
func (c *Cluster) StoresAreJoining() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.storesJoining
}

// followJoiningStores ends the wait when the cluster has the contents of each store, or has failed to get them.
func (c *Cluster) followJoiningStores(names []string) {
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.storesJoining = false
		c.changedLocked()
	}()
	if c.await(c.ctx, func() bool { return c.current }) != nil {
		return
	}
	firstGrants := make(map[string]uint64) // the revision, by store
	isJoining := func(name string) bool {
		grant := c.state.stores[name]
		if firstGrants[name] == 0 {
			firstGrants[name] = grant.Revision
		}
		return grant.Revision == firstGrants[name] && c.state.isJoining(name)
	}
	isUnopened := func(name string) bool { return c.state.stores[name].DataID == "" }
	awaitNone := func(ctx context.Context, isPending func(name string) bool) error {
		return c.await(ctx, func() bool {
			names = slices.DeleteFunc(names, func(name string) bool { return !isJoining(name) })
			return !slices.ContainsFunc(names, isPending)
		})
	}
	limited, cancel := context.WithTimeout(c.ctx, firstOpeningWait)
	defer cancel()
	if awaitNone(limited, isUnopened) != nil && c.ctx.Err() == nil {
		c.log.Warn("A shared store is not open yet; going on without its streams and deployed transforms")
	}
	isOpen := func(name string) bool { return !isUnopened(name) }
	_ = awaitNone(c.ctx, isOpen) // it fails only when the cluster closes
}

// isJoining reports whether the cluster lacks the contents of a shared store, whose owner has not given it up.
func (s *state) isJoining(store string) bool {
	grant := s.stores[store]
	if grant.Owner == "" {
		return true
	}
	owner := s.member(grant.Owner)
	isHeld := owner != nil && slices.Contains(owner.SharedStores, store)
	return isHeld && (grant.DataID == "" || grant.Offering)
}

// awaitJoiningStores waits for as long as a request waits for the owner of a shared store.
func (c *Cluster) awaitJoiningStores(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	if c.await(ctx, func() bool { return !c.storesJoining }) != nil {
		return fmt.Errorf("%w: the streams in a shared store are still joining the cluster", ErrStoreUnavailable)
	}
	return nil
}
