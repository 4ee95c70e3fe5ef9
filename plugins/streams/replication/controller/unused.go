package controller

import (
	"context"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// A replica whose creation was interrupted may leave only a Raft log. That has never been used, and does not count as
// data. The next attempt in the same store takes it over. Otherwise it is deleted once the copy matches its assignment.

// findUnusedLogs notes the stored Raft logs that have no replica. Some may belong to other frontends.
func (c *Controller) findUnusedLogs() {
	for id, store := range c.options.Engine.UnusedRaftLogs() {
		c.unusedLogs[id] = []string{store}
	}
}

// withUnusedLogs returns the streams that may have an unused Raft log.
func (c *Controller) withUnusedLogs() []meta.ID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.unusedLogs))
}

// noteUnusedLog records that a replica could not be opened in a store.
func (c *Copy) noteUnusedLog(store string) {
	owner := c.controller
	owner.mu.Lock()
	defer owner.mu.Unlock()
	if stores := owner.unusedLogs[c.id]; !slices.Contains(stores, store) {
		owner.unusedLogs[c.id] = append(stores, store)
	}
}

// discardUnusedLogs deletes the stream's Raft logs that belong to no replica.
func (c *Copy) discardUnusedLogs(ctx context.Context) error {
	owner := c.controller
	owner.mu.Lock()
	stores := owner.unusedLogs[c.id]
	owner.mu.Unlock()
	if len(stores) == 0 {
		return nil
	}
	for _, store := range stores {
		if store == c.replicaStore {
			continue
		}
		if err := owner.options.Engine.DiscardUnusedRaftLog(ctx, c.id, store); err != nil {
			return err
		}
	}
	owner.mu.Lock()
	defer owner.mu.Unlock()
	delete(owner.unusedLogs, c.id)
	return nil
}
