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
	// Partial is set if a catch-up has begun to overwrite the state. A rescue can use it only if it has an Extent.
	Partial bool `json:"partial,omitempty"`
	// Extent is nil if the group has a leader or no Repairer, and from earlier versions.
	Extent *Extent `json:"extent,omitempty"`
	// Unrelated is set if the replica's data, if it has any, is not known to be of the group's history.
	Unrelated bool `json:"unrelated,omitempty"`
	// Unmeasured is why the replica cannot tell its Extent now.
	Unmeasured string `json:"unmeasured,omitempty"`
	// SetAside and Unverified are those of Status.
	SetAside   bool `json:"set_aside,omitempty"`
	Unverified bool `json:"unverified,omitempty"`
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
		SetAside: s.SetAside, Unverified: s.Unverified != nil,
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
	r.Partial = g.position.partial
	r.Unrelated = g.position.unrelated()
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
		case r.Partial && r.Extent == nil:
			return 4
		case r.Partial:
			return 2
		case r.LastTerm == 0: // it has never had a state
			return 3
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
	hasData := func(r ReplicaState) bool { return r.SetAside || r.Extent != nil && r.Extent.Stored > 0 }
	// With a term, a replica has data but no membership.
	if len(best.Voters) == 0 && best.LastTerm == 0 && !slices.ContainsFunc(online, hasData) {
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
	return furthest(best, online).Server, offline, votes <= len(best.Voters)/2 || best.CatchingUp || stalled
}

// furthest returns the replica with the best log, unless another has stored more than that log leads to.
func furthest(bestLog ReplicaState, all []ReplicaState) ReplicaState {
	best := bestLog
	for _, r := range all {
		sameHistory := !r.Unrelated && r.Generation == bestLog.Generation
		if best.Extent == nil || r.Extent == nil || r.Extent.Stored <= best.Extent.Logged {
			continue
		}
		if sameHistory || bestLog.Unrelated || bestLog.Extent.Logged == 0 {
			best = r
		}
	}
	return best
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
	for !g.hasLeader(up) {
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
