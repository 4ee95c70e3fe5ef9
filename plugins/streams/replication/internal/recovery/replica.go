package recovery

import (
	"cmp"
	"slices"
	"time"
)

// Presence says whether a server that may hold a replica has described it.
type Presence uint8

// The kinds of presence.
const (
	Online  Presence = iota
	Silent           // the server is up, and its replica does not answer
	Offline          // the server is down or cut off
	Removed          // it was removed from the cluster, and may still have the data
	Gone             // it was removed from the cluster, and had the data only in memory
)

// Extent says how far a replica's data reaches, in a number of its machine that never falls, such as the last sequence
// of a stream. A rescue needs it because the Raft log says nothing about what a catch-up has copied.
type Extent struct {
	Stored uint64 `json:"stored"` // in the store, and so committed
	Logged uint64 `json:"logged"` // once the rest of the Raft log is applied
}

// Replica is what [Decide] knows of a replica. Servers of different releases exchange it as JSON.
type Replica struct {
	Server string `json:"server"`
	// Presence must be Online for the other fields to mean anything.
	Presence   Presence `json:"-"`
	HasLeader  bool     `json:"has_leader,omitempty"`
	Generation uint64   `json:"generation,omitempty"`
	LastTerm   uint64   `json:"last_term"`
	LastIndex  uint64   `json:"last_index"`
	Voters     []string `json:"voters,omitempty"`

	// These come from [State.Describe].
	Applied    uint64 `json:"-"`
	CatchingUp bool   `json:"catching_up,omitempty"` // the data is not Whole
	Partial    bool   `json:"partial,omitempty"`     // it is usable only with an Extent
	Unrelated  bool   `json:"unrelated,omitempty"`   // it is not known to be of the group's history
	SetAside   bool   `json:"set_aside,omitempty"`
	PutBack    bool   `json:"put_back,omitempty"`

	// Extent is nil if the group has a leader or its machine has no such number, and from earlier versions.
	Extent *Extent `json:"extent,omitempty"`
	// Unmeasured is why the replica cannot tell its Extent now.
	Unmeasured string `json:"unmeasured,omitempty"`
	// Unwritable is why the replica cannot write now, such as a full disk. A repair of its store ends that.
	Unwritable string `json:"unwritable,omitempty"`
	// Unverified is set if other servers are about to delete their replicas, and this one has not read all its data.
	Unverified bool `json:"unverified,omitempty"`
	// CannotVote is set if the replica is no voter, or waits without a limit for one that has not answered.
	CannotVote bool `json:"cannot_vote,omitempty"`
	// Leaderless is how long the replica has known no leader.
	Leaderless time.Duration `json:"leaderless,omitempty"`
	// Awaited are the offline servers without which a provisional leader cannot regain a majority.
	Awaited []string `json:"awaited,omitempty"`

	// Only a Survey knows the replica's incarnation, and those that it expects of its Voters.
	Incarnation       uint64            `json:"-"`
	VoterIncarnations map[string]uint64 `json:"-"`
}

// Describe begins the description of a replica in this state that has applied the entries up to an index.
func (s State) Describe(server string, applied uint64) Replica {
	return Replica{
		Server: server, Applied: applied, CatchingUp: s.Data != Whole, Partial: s.Data.IsPartial(),
		Unrelated: applied == 0 && s.Data.MayDiffer(), SetAside: s.History == SetAside, PutBack: s.History == PutBack,
	}
}

// hasState reports whether the replica has, or may regain by itself, a state that its log continues.
func (r Replica) hasState() bool { return r.Applied > 0 && !r.Partial }

// hasQuorum reports whether a majority of the replica's voters counts.
func (r Replica) hasQuorum(counts func(voter string) bool) bool {
	counted := 0
	for _, voter := range r.Voters {
		if counts(voter) {
			counted++
		}
	}
	return counted > len(r.Voters)/2
}

// grade orders replicas by what a restart can make of them, the best first.
type grade uint8

const (
	complete grade = iota
	unfinished
	empty
	unusable
)

func (r Replica) grade() grade {
	switch {
	case r.Partial && r.Extent == nil:
		return unusable
	case r.Partial:
		return unfinished
	case r.LastTerm == 0:
		return empty
	}
	return complete
}

// ranking names the replicas that a decision depends on.
type ranking struct {
	longestLog Replica
	bestLog    Replica // the longest log of the best grade
	survivor   Replica // bestLog, unless another has stored more than that log leads to
}

// rank finds the replica from which a restart loses least. online must not be empty.
func rank(online []Replica, by Trigger) ranking {
	// In a survey each server ranks for itself and all must agree, so ties fall as they do in earlier releases.
	needsRepair := func(r Replica) int {
		if r.CatchingUp && by != Survey {
			return 1
		}
		return 0
	}
	byLog := slices.SortedFunc(slices.Values(online), func(a, b Replica) int {
		return cmp.Or(
			cmp.Compare(b.Generation, a.Generation), cmp.Compare(b.LastTerm, a.LastTerm),
			cmp.Compare(b.LastIndex, a.LastIndex), cmp.Compare(needsRepair(a), needsRepair(b)),
			cmp.Compare(b.Applied, a.Applied), cmp.Compare(a.Server, b.Server),
		)
	})
	bestLog := slices.MinFunc(byLog, func(a, b Replica) int {
		return cmp.Or(cmp.Compare(b.Generation, a.Generation), cmp.Compare(a.grade(), b.grade()))
	})
	survivor := bestLog
	for _, r := range byLog {
		if survivor.Extent == nil || r.Extent == nil || r.Extent.Stored <= survivor.Extent.Logged {
			continue
		}
		sameHistory := !r.Unrelated && r.Generation == bestLog.Generation
		if sameHistory || bestLog.Unrelated || bestLog.Extent.Logged == 0 {
			survivor = r
		}
	}
	return ranking{byLog[0], bestLog, survivor}
}
