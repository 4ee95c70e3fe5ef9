package consensus

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/sdk/storage"
)

// ReplicaState is what [recovery.Decide] needs to know of a replica.
type ReplicaState = recovery.Replica

// ReplicaState returns the state of this replica. up reports whether the link to a server is up.
func (g *Group) ReplicaState(up func(server string) bool) ReplicaState {
	s := g.Status()
	r := s.Recovery.Describe(g.node.server, s.Applied)
	r.HasLeader = s.Leader != "" && up(s.Leader)
	r.Generation = s.Generation
	r.LastTerm = s.LastTerm
	r.LastIndex = max(s.LastIndex, s.Applied)
	r.Unverified = s.Unverified != nil
	r.Unwritable = g.unwritable()
	if g.leadsProvisionally() {
		r.HasLeader = true
		r.Awaited = g.awaitedForMajority(up)
	}
	if !r.HasLeader {
		var err error
		r.Extent, err = g.measure()
		if err != nil {
			r.Unmeasured = err.Error()
		}
	}
	voter := g.disk.Load().log.latest().hasVoter(s.Self)
	g.mu.Lock()
	r.CannotVote = !voter || g.probation != nil && g.probation.member == s.Self && g.probation.awaitsVoter()
	if s.Leader == "" {
		r.Leaderless = time.Since(g.leaderLost)
	}
	g.mu.Unlock()
	for _, m := range s.Members {
		if m.Voter {
			r.Voters = append(r.Voters, m.Server)
		}
	}
	return r
}

// unwritable returns why the replica's store takes no writes, or "". Damage does not count: freeing space or bringing
// the disk back does not end it.
func (g *Group) unwritable() string {
	err := g.disk.Load().writer.failure()
	if err == nil || errors.As(err, new(*storage.DamageError)) {
		return ""
	}
	return err.Error()
}

func (g *Group) leadsProvisionally() bool { return g.state().Provisional && g.currentProposer() != nil }

// awaitedForMajority returns the wanted voters that are down, unless the others are a majority.
func (g *Group) awaitedForMajority(up func(server string) bool) []string {
	wanted := g.wantedVoters()
	down := slices.DeleteFunc(slices.Clone(wanted), func(s string) bool { return s == g.node.server || up(s) })
	if len(wanted)-len(down) > len(wanted)/2 {
		return nil
	}
	return down
}

// Obstacle says why the group has no leader that accepts writes. It returns nil if no reason is known, as during an
// election. It does not block.
func (g *Group) Obstacle() *diagnosis.Condition {
	if g.leadsProvisionally() {
		return new(recovery.WhileProvisional(g.node.server, g.awaitedForMajority(g.node.Up)))
	}
	if cause := g.unwritable(); cause != "" {
		return new(recovery.WhileUnwritable(cause, g.node.server))
	}
	var stores []string
	g.mu.Lock()
	if g.probation != nil {
		stores = g.probation.awaitedStores()
	}
	g.mu.Unlock()
	if len(stores) > 0 {
		return new(recovery.WhilePutBack(stores))
	}
	plan := g.plan.Load()
	if plan == nil || plan.Action == recovery.None {
		return nil
	}
	condition := plan.Condition
	if plan.Action == recovery.Restart { // there is no wait for an operator to end
		condition.Loss = ""
	}
	return &condition
}

// RescueLeaderless calls [Group.Rescue] unless the group has a leader that is up, and returns when it has one. A
// replica goes on naming a lost leader until its election timeout.
func (g *Group) RescueLeaderless(ctx context.Context, up func(server string) bool) error {
	if g.hasLeader(up) {
		return nil
	}
	if err := g.Rescue(ctx); err != nil {
		return err
	}
	// The group of a stream with one replica is closed as soon as it leads, which can be between two checks.
	for !g.hasLeader(up) && g.ctx.Err() == nil {
		if !wait.Sleep(ctx, time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

func (g *Group) hasLeader(up func(server string) bool) bool {
	leader := g.Status().Leader
	return leader != "" && up(leader)
}

// AwaitsStores reports whether the group can have no leader until a missing or set-aside store returns or is given up.
func (g *Group) AwaitsStores() bool {
	plan := g.plan.Load()
	return plan != nil && len(plan.AwaitedStores) > 0
}
