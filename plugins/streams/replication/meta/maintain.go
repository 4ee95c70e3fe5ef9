package meta

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"time"
)

const (
	// maintenanceTimeout bounds one round of maintain.
	maintenanceTimeout = 10 * time.Second
	// pollInterval is the longest pause between rounds during the bootstrap.
	pollInterval = 100 * time.Millisecond
	// repairInterval is how often the leader looks through all assignments although no server has changed.
	repairInterval = 10 * time.Second
)

// maintain does the background work that waits for disks or other servers, until the cluster is closed.
func (c *Cluster) maintain() {
	var last repair
	var pairs pairSearch
	for {
		ctx, cancel := context.WithTimeout(c.ctx, maintenanceTimeout)
		var poll <-chan time.Time
		if c.group.Load() != nil {
			if err := c.bootstrap.leaveIfMetadataLost(ctx); err != nil && ctx.Err() == nil {
				c.log.Error("Cannot leave the JetStream cluster whose metadata is lost", "error", err)
			}
		}
		if c.group.Load() == nil {
			c.bootstrap.advance(ctx)
			if err := c.openGroup(ctx); err != nil && ctx.Err() == nil {
				c.log.Error("Cannot join the JetStream cluster", "error", err)
			} else {
				poll = time.After(pollInterval)
			}
		}
		if !c.IsLeader() {
			last = repair{}
		} else if err := errors.Join(c.lead(ctx, &last), c.recoverPairs(ctx, &pairs)); err != nil {
			c.log.Debug("The meta leader's work was interrupted", "error", err)
		}
		c.reportReleased(ctx)
		cancel()
		select {
		case <-c.work:
		case <-poll:
		case <-c.ctx.Done():
			return
		}
	}
}

// repair is the last time that the leader looked through all assignments.
type repair struct {
	at      time.Time
	servers []Server
	stores  map[string]Ownership
}

// lead makes the decisions that nobody asks for.
func (c *Cluster) lead(ctx context.Context, last *repair) error {
	assignStores := func(s *step) error { return s.assignStores(c.leadingSince) }
	for _, decide := range []func(*step) error{(*step).registerServers, assignStores} {
		if _, _, err := c.commit(ctx, false, decide); err != nil {
			return err
		}
	}
	c.mu.Lock()
	next := repair{time.Now(), c.serversLocked(), maps.Clone(c.state.stores)}
	c.mu.Unlock()
	if next.at.Sub(last.at) < repairInterval && reflect.DeepEqual(last.servers, next.servers) &&
		maps.Equal(last.stores, next.stores) {
		return nil
	}
	repairs := []func(*step) error{
		(*step).releaseStoreNames, (*step).followStores, (*step).followClusterNames,
		(*step).endEvacuations, (*step).replaceRemoved, (*step).restartLost, (*step).forgetConsumers,
	}
	for _, decide := range repairs {
		if _, err := c.commitAll(ctx, false, decide); err != nil {
			return err
		}
	}
	*last = next
	return nil
}

// reportReleased tells the leader of the deleted copies that it still lists.
func (c *Cluster) reportReleased(ctx context.Context) {
	c.mu.Lock()
	maps.DeleteFunc(c.released, func(id ID, revision uint64) bool {
		a := c.state.streams[id]
		return a == nil || a.Obsolete[c.name] != revision
	})
	released, current := maps.Clone(c.released), c.current
	c.mu.Unlock()
	if len(released) > 0 && current {
		_, _ = c.ask(ctx, request{Op: opRelease, Released: released}) // repeated in the next round
	}
}
