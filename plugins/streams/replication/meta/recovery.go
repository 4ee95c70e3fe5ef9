package meta

import (
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

// A group of two cannot replace a dead member, because that change needs both. But it has committed nothing without the
// survivor either, so once the assignment has dropped the dead server, the leader rescues the group and loses nothing.

// recoveryInterval is the time between two searches for such groups. A group is rescued when two in a row find it.
const recoveryInterval = 1500 * time.Millisecond

// pairSearch is the last search.
type pairSearch struct {
	at    time.Time
	found map[ID]string // the survivor of each group
}

// recoverPairs rescues the groups of two whose dead member is leaving.
func (c *Cluster) recoverPairs(ctx context.Context, last *pairSearch) error {
	if time.Since(last.at) < recoveryInterval {
		return nil
	}
	earlier := last.found
	*last = pairSearch{at: time.Now(), found: make(map[ID]string)}
	blocked := c.withDeadLeavers()
	if len(blocked) == 0 {
		return nil
	}
	survey, err := c.survey(ctx)
	if err != nil {
		return err
	}
	for a, dead := range blocked {
		survivor := survivorOfPair(replicasOf(a, survey), dead)
		last.found[a.ID] = survivor
		if survivor == "" || earlier[a.ID] != survivor {
			continue
		}
		c.log.Info("Restarting a stream's group without its removed replica",
			"account", a.Account, "stream", a.Name, "server", dead)
		if err := c.restart(ctx, survivor, a.ID); err != nil {
			return err
		}
	}
	return nil
}

// withDeadLeavers returns the assignments whose only offline holder is leaving, each with that server. It skips those
// for which that server may have committed entries alone.
func (c *Cluster) withDeadLeavers() map[*Assignment]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	online := func(server string) bool { return c.peers[server] != nil && c.peers[server].member }
	found := make(map[*Assignment]string)
	for _, a := range c.state.streams {
		if len(a.Leaving) == 0 {
			continue
		}
		offline := slices.DeleteFunc(a.Holders(), online)
		if len(offline) == 1 && a.Role(offline[0]) == Leaving && !slices.Contains(a.Change.Sole, offline[0]) {
			found[a] = offline[0]
		}
	}
	return found
}

// survivorOfPair returns the server with a verified replica of a group whose only other voter is dead, or "".
func survivorOfPair(online []consensus.ReplicaState, dead string) string {
	dropped := recovery.Replica{Server: dead, Presence: recovery.Removed}
	plan := recovery.Decide(append(online, dropped), recovery.PartnerDropped)
	if plan.Action != recovery.Restart {
		return ""
	}
	return plan.From
}

// HasRemoved reports whether a server was removed from the cluster, and has not joined it again.
func (c *Cluster) HasRemoved(server string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	record := c.state.servers[server]
	return record != nil && record.Removed
}

// Obstacle says why the meta group has no leader, or returns nil if no reason is known.
func (c *Cluster) Obstacle() *diagnosis.Condition {
	if group := c.group.Load(); group != nil {
		return group.Obstacle()
	}
	return nil
}
