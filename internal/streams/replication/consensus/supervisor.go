package consensus

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// leaderSilence is how long a follower waits for a leader whose server is up. Heartbeats come at least twice as
	// often.
	leaderSilence = 10 * time.Second
	// commitLimit is how long a leader waits for an entry to be committed before it gives way.
	commitLimit = 8 * time.Second
	// campaignStagger is the head start of each voter over the next when there is no leader.
	campaignStagger = 750 * time.Millisecond
	// After an election without a winner, a voter waits between once and twice a pause that grows.
	minElectionPause = 500 * time.Millisecond
	maxElectionPause = 3 * time.Second
	// announceInterval is how often a replica without a leader asks for one.
	announceInterval = 4 * time.Second
)

// supervisor is the goroutine that starts and replaces a group's instances, and takes all decisions that need no
// entry. Only it uses its fields.
type supervisor struct {
	*Group
	reported Status

	beginTerm  uint64 // the last term in which this replica proposed to begin an epoch
	beginTime  time.Time
	leaderless time.Time // since when; zero while there is a leader
	lostLeader string
	campaignAt time.Time
	campaigns  int
	announced  time.Time

	noRoomLogged   time.Time
	awaitedWitness bool // at the last inspection; see probation
	awaitedStores  bool // and has logged that; see probation.awaitedStores

	resumption resumption
	catchUp    catchUp
	survey     survey
	scrub      scrub
}

func (s *supervisor) run() {
	for {
		s.needsTick.Store(s.inspect())
		s.report()
		select {
		case <-s.wake:
		case command := <-s.commands:
			command(s)
		case <-s.ctx.Done():
			return
		}
	}
}

// do runs a command on the supervisor's goroutine.
func (g *Group) do(ctx context.Context, command func(*supervisor) error) error {
	result := make(chan error, 1)
	select {
	case g.commands <- func(s *supervisor) { result <- command(s) }:
		return <-result
	case <-ctx.Done():
		return ctx.Err()
	case <-g.ctx.Done():
		return ErrClosed
	}
}

// inspect takes the actions that are due, and reports whether it wants to run again at the next tick.
func (s *supervisor) inspect() (needsTick bool) {
	if s.ctx.Err() != nil {
		return false
	}
	if s.disk.Load().writer.failure() != nil && !s.recover() {
		return true
	}
	s.adoptGeneration()
	s.superviseRollback()
	s.superviseHistory()
	s.superviseQuota()
	needsTick = s.superviseCatchUp()
	in := s.instance.Load()
	if reason := s.reasonToRestart(in); reason != "" {
		s.logger.Debug("Starting a Raft instance", "reason", reason)
		in = s.restart()
	}
	if in == nil {
		return true
	}
	s.mu.Lock()
	p := s.proposer
	s.mu.Unlock()
	if p != nil && !in.leads(p.term) {
		s.applying.Lock()
		if s.currentProposer() == p {
			s.resignLocked(s.ctx)
		}
		s.applying.Unlock()
	}
	s.superviseProvisional()
	s.maintainLog(in)
	s.superviseScrub(in)
	needsTick = s.superviseProbation(in) || needsTick
	switch {
	case in.raft().State() == raft.Leader:
		s.foundLeader()
		return s.lead(in) || needsTick
	case in.leader() != Member{}:
		s.foundLeader()
		in.keepLeader()
		return needsTick
	default:
		return s.seekLeader(in) || needsTick
	}
}

func (g *Group) currentProposer() *proposer {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.proposer
}

// reasonToRestart says why the instance must be replaced, or returns "".
func (s *supervisor) reasonToRestart(in *instance) string {
	if in == nil {
		return "none is running"
	}
	in.mu.Lock()
	retired := in.retired
	lost := in.lost
	heard := in.heard
	in.lost = ""
	in.mu.Unlock()
	if retired != "" {
		return retired
	}
	if in.raft().State() != raft.Leader {
		switch leader := in.leader(); {
		case lost != "" && (leader.Server == lost || leader.Server == "" && in.raft().State() == raft.Follower):
			s.lostLeader = lost
			return "the leader is gone"
		case leader.Server != "" && leader != in.self &&
			(time.Since(heard) > leaderSilence && !s.node.congested(leader.Server, leaderSilence) ||
				!s.node.Up(leader.Server)):
			s.lostLeader = leader.Server
			return "the leader is silent"
		case time.Since(in.started) > backstopTimeout/2 && in.canCampaign() && in.isSoleVoter() && in.abstains():
			return "the library would elect a replica on probation"
		}
		return ""
	}
	s.mu.Lock()
	p, incomplete := s.proposer, s.position.incomplete()
	stuck := p != nil && len(p.proposed) > 0 && time.Since(p.since) > commitLimit
	s.mu.Unlock()
	members := in.disk.log.latest()
	switch {
	case incomplete && (p != nil || len(members.list) > 1):
		return "the leader must catch up"
	case !members.hasQuorum(in.responsive):
		return "the leader has lost its majority"
	case in.waitsForNetwork(members):
	case stuck || p == nil && s.beginTerm == in.raft().CurrentTerm() && time.Since(s.beginTime) > commitLimit:
		return "the leader commits nothing"
	}
	return ""
}

// halt stops the instance, ends the leader epoch, and waits for the instance's writes.
func (s *supervisor) halt() {
	wasLeader := s.currentProposer() != nil
	if s.stopInstance() && wasLeader { // the others need not wait for the machine
		s.announce()
		s.lostLeader = s.node.server
	}
	s.resign(s.ctx)
	_ = s.disk.Load().writer.writeAndWait() // a failure shows at the next write
}

// restart replaces the instance. It returns nil if the replica has stopped.
func (s *supervisor) restart() *instance {
	s.halt()
	w := s.disk.Load().writer
	if w.failure() != nil || s.ctx.Err() != nil {
		return nil
	}
	in, err := s.startInstance()
	if err != nil {
		w.fail(err)
		return nil
	}
	s.announce()
	s.announced = time.Now()
	return in
}

func (s *supervisor) foundLeader() {
	s.leaderless = time.Time{}
	s.lostLeader = ""
	s.campaignAt = time.Time{}
	s.campaigns = 0
	s.survey.verdicts = 0
	s.survey.logged = ""
	s.plan.Store(nil)
}

// lead begins a leader epoch, and then looks after the membership.
func (s *supervisor) lead(in *instance) (needsTick bool) {
	if s.currentProposer() != nil {
		return s.reconfigure(in)
	}
	if term := in.raft().CurrentTerm(); term != s.beginTerm && in.leads(term) && s.state().May().Lead {
		s.beginTerm = term
		s.beginTime = time.Now()
		in.propose(encodeEntry(s.id, 0, 0, nil))
	}
	return true
}

// seekLeader campaigns when it is this replica's turn. One voter goes first, so that votes are rarely split.
func (s *supervisor) seekLeader(in *instance) (needsTick bool) {
	now, members := time.Now(), in.disk.log.latest()
	if s.leaderless.IsZero() {
		s.leaderless = now
	}
	if now.Sub(s.announced) > announceInterval && in.raft().State() == raft.Follower {
		s.announce()
		s.announced = now
	}
	needsTick = s.superviseSurvey(in)
	if members.voters() == 2 && members.hasVoter(in.self) {
		_ = s.scrubIfOthersLeave() // for ReplicaState.Unverified: only a rescue can remove the other one of a pair
	}
	s.mu.Lock()
	eligible := s.position.state.May().Lead && s.removedAt <= members.index && members.hasVoter(in.self)
	s.mu.Unlock()
	if !eligible || in.abstains() || !members.hasQuorum(func(m Member) bool { return s.node.Up(m.Server) }) {
		s.campaignAt = time.Time{}
		s.campaigns = 0
		return needsTick
	}
	in.mu.Lock()
	campaignNow, election := in.campaignNow, in.election
	in.campaignNow = false
	in.mu.Unlock()
	if s.campaignAt.IsZero() {
		s.campaignAt = now.Add(time.Duration(s.rank(in, members)) * campaignStagger)
	}
	pause := wait.Delay(minElectionPause, maxElectionPause, s.campaigns)
	votesPending := !election.IsZero() && (in.votesAsked.Load() > 0 || !in.disk.writer.idle())
	if now.Sub(election) < pause || votesPending || s.awaitedCandidates.Load() > 0 {
		s.campaignAt = now.Add(s.jitter(pause)) // an election is under way
		return true
	}
	if now.Before(s.campaignAt) && !(campaignNow && in.raft().State() == raft.Follower) {
		return true
	}
	if !in.canCampaign() {
		in = s.restart()
		if in == nil {
			return true
		}
	}
	in.campaign()
	s.campaigns++
	s.campaignAt = now.Add(pause + s.jitter(pause))
	return true
}

// jitter returns a random duration below limit.
func (s *supervisor) jitter(limit time.Duration) time.Duration {
	return time.Duration(s.node.random.Int64N(int64(limit)))
}

// rank returns how many voters campaign before this one. The order differs between groups, which spreads the leaders.
func (s *supervisor) rank(in *instance, members membership) int {
	var candidates []Member
	for _, m := range members.list {
		if m.voter && m.Server != s.lostLeader && s.node.Up(m.Server) {
			candidates = append(candidates, m.Member)
		}
	}
	own := slices.Index(candidates, in.self)
	switch {
	case own < 0, s.node.leaving.Load():
		return len(candidates)
	case in.raft().CurrentTerm() == 1: // the first founding member is preferred, even if it has not been heard yet
		return slices.Index(members.list, membershipEntry{in.self, true})
	}
	return int((uint64(own) + s.hash) % uint64(len(candidates)))
}

// report calls OnChange if the status has changed.
func (s *supervisor) report() {
	s.lagging.Store(true)
	status := s.Status()
	s.lagging.Store(!status.Current)
	if !status.differs(&s.reported) {
		return
	}
	if status.Leader == "" && s.reported.Leader != "" {
		s.mu.Lock()
		s.leaderLost = time.Now()
		s.mu.Unlock()
	}
	if status.Leader != "" && (status.Leader != s.reported.Leader || status.LeaderEpoch != s.reported.LeaderEpoch) {
		status.LeaderSince = time.Now()
		s.mu.Lock()
		s.leaderSince = status.LeaderSince
		s.mu.Unlock()
	}
	if status.Current && !status.Leading && !s.reported.Current && s.catchUp.unreported {
		s.catchUp.unreported = false
		s.announce() // so that the leader learns it before the next heartbeat
	}
	s.reported = status
	if s.options.OnChange != nil {
		s.options.OnChange(status)
	}
}
