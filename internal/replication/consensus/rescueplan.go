package consensus

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// ReplicaState is what [PlanRescue] needs to know of a replica. Servers exchange it as JSON.
type ReplicaState struct {
	Server     string   `json:"server"`
	HasLeader  bool     `json:"has_leader,omitempty"`
	CatchingUp bool     `json:"catching_up,omitempty"`
	Generation uint64   `json:"generation,omitempty"`
	LastTerm   uint64   `json:"last_term"`
	LastIndex  uint64   `json:"last_index"`
	Voters     []string `json:"voters,omitempty"`
	// Partial is set if a catch-up has begun to overwrite the state, so that a rescue cannot use it.
	Partial bool `json:"partial,omitempty"`
	// CannotVote is set if the replica is no voter, or waits without a limit for one that has not answered.
	CannotVote bool `json:"cannot_vote,omitempty"`
	// Leaderless is how long the replica has known no leader.
	Leaderless time.Duration `json:"leaderless,omitempty"`
}

// ReplicaState returns the state of this replica. up reports whether the link to a server is up.
func (g *Group) ReplicaState(up func(server string) bool) ReplicaState {
	s := g.Status()
	r := ReplicaState{
		Server: g.node.server, HasLeader: s.Leader != "" && up(s.Leader), CatchingUp: s.CatchingUp,
		Generation: s.Generation, LastTerm: s.LastTerm, LastIndex: max(s.LastIndex, s.Applied),
	}
	voter := g.disk.Load().log.latest().hasVoter(s.Self)
	g.mu.Lock()
	r.Partial = g.position.partial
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

// electionLimit is how long an election may take before the group counts as unable to elect, whatever the cause.
const electionLimit = 10 * time.Second

// PlanRescue reports whether a group's online replicas cannot elect a leader: too few can vote, none is whole, or they
// have tried for ten seconds. from is the server with the most recent one, or "" if none has any state, and offline are
// the voters that a rescue gives up.
func PlanRescue(online []ReplicaState) (from string, offline []string, lost bool) {
	if slices.ContainsFunc(online, func(r ReplicaState) bool { return r.HasLeader }) {
		return "", nil, false
	}
	if len(online) == 0 {
		return "", nil, true
	}
	partial := func(r ReplicaState) int {
		switch {
		case r.Partial:
			return 2
		case r.CatchingUp:
			return 1
		}
		return 0
	}
	best := slices.MinFunc(online, func(a, b ReplicaState) int {
		return cmp.Or(
			cmp.Compare(b.Generation, a.Generation), cmp.Compare(partial(a), partial(b)),
			cmp.Compare(b.LastTerm, a.LastTerm), cmp.Compare(b.LastIndex, a.LastIndex), cmp.Compare(a.Server, b.Server),
		)
	})
	if len(best.Voters) == 0 && best.LastTerm == 0 { // with a term, it has data but no membership
		return "", nil, true
	}
	offline = slices.DeleteFunc(slices.Clone(best.Voters), func(voter string) bool {
		return slices.ContainsFunc(online, func(r ReplicaState) bool { return r.Server == voter })
	})
	votes, stalled := 0, true
	for _, r := range online {
		if !r.CannotVote && slices.Contains(best.Voters, r.Server) {
			votes++
		}
		stalled = stalled && r.Leaderless >= electionLimit
	}
	return best.Server, offline, votes <= len(best.Voters)/2 || best.CatchingUp || stalled
}

// RescueLeaderless calls [Group.Rescue] unless the group has a leader that is up, and returns when it has one. A
// replica goes on naming a lost leader until its election timeout.
func (g *Group) RescueLeaderless(ctx context.Context, up func(server string) bool) error {
	if g.ReplicaState(up).HasLeader {
		return nil
	}
	if err := g.Rescue(ctx); err != nil {
		return err
	}
	for !g.ReplicaState(up).HasLeader {
		if !wait.Sleep(ctx, time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}
