package recovery

import (
	"slices"
	"time"
)

// Trigger is the occasion of a decision. All but Operator are automatic.
type Trigger uint8

// The triggers.
const (
	// Survey is a replica without a leader that has asked every server that may hold one.
	Survey Trigger = iota
	// Operator is a rescue, which accepts the loss of whatever is not online.
	Operator
	// PartnerDropped is a group of two whose dead member has lost its assignment. Pass that member as Removed.
	PartnerDropped
	// LastHolder is the only assigned replica of a stream, which has waited in vain to lead its former group.
	LastHolder
)

// electionLimit is how long an election may take before the group counts as unable to elect, whatever the cause.
const electionLimit = 10 * time.Second

// Decide says whether a group must be restarted from one of its replicas, and what that or the alternative means.
func Decide(replicas []Replica, by Trigger) Plan {
	g := group{all: replicas}
	g.online = slices.DeleteFunc(slices.Clone(replicas), func(r Replica) bool { return r.Presence != Online })
	if len(g.online) == 0 {
		return waitForReplica()
	}
	stranded := slices.IndexFunc(g.online, func(r Replica) bool { return len(r.Awaited) > 0 })
	if stranded >= 0 && by == Operator {
		return restartWithoutMajority(g.online[stranded])
	}
	if g.has(func(r Replica) bool { return r.HasLeader }) {
		return Plan{}
	}
	g.ranking = rank(g.online, by)
	switch by {
	case Survey:
		return g.afterSurvey()
	case Operator:
		return g.unlessRepairable(g.forOperator())
	case PartnerDropped:
		return g.withoutPartner()
	}
	if g.survivor.SetAside {
		return g.waitForSetAside()
	}
	return g.restart()
}

// group is the input of one decision.
type group struct {
	all, online []Replica
	ranking
}

// has reports whether an online replica matches.
func (g *group) has(match func(Replica) bool) bool { return slices.ContainsFunc(g.online, match) }

// servers returns the sorted servers of the replicas that match, online or not.
func (g *group) servers(match func(Replica) bool) (servers []string) {
	for _, r := range g.all {
		if match(r) {
			servers = append(servers, r.Server)
		}
	}
	slices.Sort(servers)
	return servers
}

func (g *group) with(p Presence) []string {
	return g.servers(func(r Replica) bool { return r.Presence == p })
}

func (g *group) hasWholeReplica() bool {
	return g.has(func(r Replica) bool { return !r.CatchingUp && r.Generation == g.bestLog.Generation })
}

// afterSurvey restarts a group only if it can never elect a leader, and no absent copy may hold more.
func (g *group) afterSurvey() Plan {
	answers := func(voter string) bool {
		return g.has(func(r Replica) bool { return r.Server == voter && g.isVoter(r) })
	}
	if g.longestLog.hasQuorum(answers) && g.hasWholeReplica() {
		return Plan{}
	}
	for _, absence := range []Presence{Offline, Silent, Removed} {
		if len(g.with(absence)) > 0 {
			return g.waitForServers(absence)
		}
	}
	onlyUnfinished := g.has(func(r Replica) bool { return r.Extent != nil }) && !g.has(Replica.hasState)
	mayElect := g.isViable(g.longestLog) && !onlyUnfinished
	switch {
	case mayElect && g.hasWholeReplica():
		return Plan{}
	case mayElect, g.survivor.grade() == unusable:
		return g.waitForRepair()
	case g.dependsOnSetAside():
		return g.waitForSetAside()
	}
	plan := g.restart()
	plan.Doubtful = g.has(g.isViable)
	return plan
}

// isVoter reports whether a replica is the very one that the latest membership lists for its server.
func (g *group) isVoter(r Replica) bool {
	incarnation, listed := g.longestLog.VoterIncarnations[r.Server]
	return listed && incarnation == r.Incarnation
}

// isViable reports whether a majority of the voters that a replica knows may still exist.
func (g *group) isViable(view Replica) bool {
	return view.hasQuorum(func(voter string) bool {
		replaced := func(r Replica) bool { return r.Server == voter && r.Incarnation != view.VoterIncarnations[voter] }
		return !g.has(replaced) && !slices.Contains(g.with(Gone), voter)
	})
}

// dependsOnSetAside reports whether a store that was set aside may hold committed steps that no online replica has.
// That is ruled out only if every majority includes a voter that has kept its state, and was not put back.
func (g *group) dependsOnSetAside() bool {
	if !g.has(func(r Replica) bool { return r.SetAside }) {
		return false
	}
	lost := func(voter string) bool {
		return !g.has(func(r Replica) bool { return r.Server == voter && g.isVoter(r) && r.hasState() && !r.PutBack })
	}
	return len(g.longestLog.Voters) == 0 || g.longestLog.hasQuorum(lost)
}

// hasRescueSource reports whether an online replica has been a member, or has data.
func (g *group) hasRescueSource() bool {
	hasData := func(r Replica) bool { return r.SetAside || (r.Extent != nil && r.Extent.Stored > 0) }
	neverJoined := len(g.bestLog.Voters) == 0 && g.bestLog.LastTerm == 0
	return !neverJoined || g.has(hasData)
}

// forOperator restarts a group whose online replicas cannot elect a leader: too few can vote, none is whole, or they
// have tried for too long.
func (g *group) forOperator() Plan {
	if !g.hasRescueSource() {
		return waitForReplica()
	}
	votes := func(voter string) bool {
		return g.has(func(r Replica) bool { return r.Server == voter && !r.CannotVote })
	}
	stillTrying := g.has(func(r Replica) bool { return r.Leaderless < electionLimit })
	if g.bestLog.hasQuorum(votes) && g.hasWholeReplica() && stillTrying {
		return Plan{}
	}
	for _, r := range g.online {
		if r.Partial && r.Unmeasured != "" { // it may hold more than the survivor
			return g.waitForMeasure(r)
		}
	}
	return g.restart()
}

// unlessRepairable replaces a plan while a replica cannot write. The group may elect a leader once it can.
func (g *group) unlessRepairable(plan Plan) Plan {
	unwritable := func(r Replica) bool { return r.Unwritable != "" }
	first := slices.IndexFunc(g.online, unwritable)
	if plan.Action == None || first < 0 {
		return plan
	}
	servers := g.servers(unwritable)
	condition := WhileUnwritable(g.online[first].Unwritable, servers...)
	return Plan{Action: Wait, From: g.survivor.Server, Unwritable: servers, Condition: condition}
}

// withoutPartner restarts a group of two from its verified voter, without which nothing was committed.
func (g *group) withoutPartner() Plan {
	r, dropped := g.survivor, g.with(Removed)
	isPair := len(dropped) == 1 && len(r.Voters) == 2 &&
		slices.Contains(r.Voters, r.Server) && slices.Contains(r.Voters, dropped[0])
	hasEverything := !r.CatchingUp && !r.Unverified && !r.PutBack
	plan := g.restart()
	if !isPair || !hasEverything || !slices.Equal(plan.Offline, dropped) {
		return g.waitForServers(Removed)
	}
	return plan
}
