package meta

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// A shared store may outlast all servers of its cluster. The next cluster knows neither its streams nor its deployed
// transforms until an owner has opened it. So a new server creates no stream meanwhile, since that could take a stored
// stream's name. A database that is down must not stop the other stores, so each server gets only one attempt.

// storeJoinTime is how long a new server waits for a database that is slow or does not answer.
const storeJoinTime = 20 * time.Second

// storeJoin is a new server's wait for the contents of the shared stores.
type storeJoin struct {
	configured []string             // the shared stores of this server
	lastGrants map[string]Ownership // by store
	failed     map[storeAttempt]bool
}

type storeAttempt struct{ store, server string }

func newStoreJoin(configured []string) *storeJoin {
	return &storeJoin{
		configured: configured, lastGrants: make(map[string]Ownership), failed: make(map[storeAttempt]bool),
	}
}

// StoresAreJoining reports whether this server is new, and still waits for the contents of a shared store.
func (c *Cluster) StoresAreJoining() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.joiningStoresLocked()) > 0
}

// joiningStoresLocked returns the stores whose contents the cluster lacks, and that a server has yet to try.
func (c *Cluster) joiningStoresLocked() (joining []string) {
	if c.storeJoin == nil {
		return nil
	}
	for server, p := range c.peers {
		if server != c.name && !p.member {
			continue
		}
		// A server offers its stores only once it runs its streams, but it names its default stores from the start.
		stores := append([]string{p.Info.File.Shared, p.Info.Memory.Shared}, p.Info.SharedStores...)
		if server == c.name {
			stores = c.storeJoin.configured
		}
		for _, store := range stores {
			grant := c.state.stores[store]
			hasJoined := grant.DataID != "" && !grant.Offering
			if store != "" && !hasJoined && !c.storeJoin.failed[storeAttempt{store, server}] {
				joining = append(joining, store)
			}
		}
	}
	slices.Sort(joining)
	return slices.Compact(joining)
}

// noteFailures records the owners that have given up a store, or have lost it to another server.
func (j *storeJoin) noteFailures(s *state) {
	for store, grant := range s.stores {
		if last := j.lastGrants[store]; last.Revision != grant.Revision {
			j.failed[storeAttempt{store, last.Owner}] = true
		}
		j.lastGrants[store] = grant
		if owner := s.member(grant.Owner); owner == nil || !slices.Contains(owner.SharedStores, store) {
			j.failed[storeAttempt{store, grant.Owner}] = true
		}
	}
}

// followStoreJoin ends the wait when no store is joining, or storeJoinTime after the server has become a member.
func (c *Cluster) followStoreJoin() {
	err := c.await(c.ctx, func() bool { return c.current })
	var late []string
	if err == nil {
		limited, cancel := context.WithTimeout(c.ctx, storeJoinTime)
		defer cancel()
		err = c.await(limited, func() bool {
			c.storeJoin.noteFailures(c.state)
			late = c.joiningStoresLocked()
			return len(late) == 0
		})
	}
	if err != nil && c.ctx.Err() == nil {
		c.log.Warn("Going on without the streams and deployed transforms of a slow shared store", "stores", late)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.storeJoin = nil
	c.changedLocked()
}

// awaitJoiningStores waits for as long as a request waits for the owner of a shared store.
func (c *Cluster) awaitJoiningStores(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	if c.await(ctx, func() bool { return len(c.joiningStoresLocked()) == 0 }) != nil {
		return fmt.Errorf("%w: the streams in a shared store are still joining the cluster", ErrStoreUnavailable)
	}
	return nil
}
