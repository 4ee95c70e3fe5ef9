package meta

import (
	"context"
	"fmt"
)

// Rejoin makes the next start discard this server's replica, and join a cluster as a new member. The cluster is named
// because the servers that have not restarted yet still offer the old one.
func (c *Cluster) Rejoin(ctx context.Context, cluster ID) error {
	c.bootstrap.mu.Lock()
	defer c.bootstrap.mu.Unlock()
	if err := c.store.EndIncarnation(ctx); err != nil {
		return err
	}
	id := c.bootstrap.currentIdentity()
	id.Next = cluster
	return c.saveIdentity(ctx, id)
}

// NextCluster returns what Rejoin was given, or zero.
func (c *Cluster) NextCluster() ID { return c.bootstrap.currentIdentity().Next }

// finishRejoin runs before the replica is opened. It replaces the identity last, so that it is repeated after a crash.
func (c *Cluster) finishRejoin(ctx context.Context) error {
	old := c.identity
	if old.Next == (ID{}) {
		return nil
	}
	if err := discardGroup(ctx, c.store, old.Cluster); err != nil {
		return fmt.Errorf("discarding the metadata that was given up: %w", err)
	}
	c.log.Warn("Joining a JetStream cluster as a new member, as an operator has decided", "cluster_id", old.Next)
	observer := old.Observer || c.bootstrap.topology().Extends
	return c.saveIdentity(ctx, identity{Cluster: old.Next, Observer: observer, Moves: old.Moves})
}

// RemovedServers counts the servers that were removed, and have not joined again.
func (c *Cluster) RemovedServers() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.state.servers) - len(c.serversLocked())
}
