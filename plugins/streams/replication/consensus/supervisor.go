package consensus

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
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
	roomAsked      time.Time // see askFullFollowers
	awaitedWitness bool      // at the last inspection; see probation
	awaitedStores  bool      // and has logged that; see probation.awaitedStores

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
		// The group is closing, so nothing may be started.
		return false
	}
	if s.disk.Load().writer.failure() != nil {
		// The store has failed, and the replica stays silent until it is reloaded (invariant 6).
		resumed := s.recover()
		if !resumed {
			return true
		}
	}

	// All but superviseQuota may stop the instance, so they come before it is looked at. superviseQuota cancels a copy
	// that no longer fits, before superviseCatchUp could install it.
	s.adoptGeneration()
	s.superviseRollback()
	s.superviseHistory()
	s.superviseQuota()
	catchUpNeedsTick := s.superviseCatchUp()

	in := s.instance.Load()
	if reason := s.reasonToRestart(in); reason != "" {
		s.logger.Debug("Starting a Raft instance", "reason", reason)
		in = s.restart()
	}
	if in == nil {
		// The restart has failed, or the group is closing. After a failure, the next inspection recovers.
		return true
	}

	// This comes first, because the later steps take a replica with a proposer for the leader.
	s.resignIfDeposed(in)
	s.superviseProvisional()
	s.maintainLog(in)
	s.superviseScrub(in)
	probationNeedsTick := s.superviseProbation(in)
	roleNeedsTick := s.superviseRole(in)
	quotaNeedsTick := s.askFullFollowers(in)
	return catchUpNeedsTick || probationNeedsTick || roleNeedsTick || quotaNeedsTick
}

// resignIfDeposed ends the leader epoch if the library no longer leads in its term. Otherwise the machine would learn
// that only when the next epoch begins, which may be never.
func (s *supervisor) resignIfDeposed(in *instance) {
	p := s.currentProposer()
	if p == nil || in.leads(p.term) {
		return
	}
	s.applying.Lock()
	defer s.applying.Unlock()
	if s.currentProposer() == p { // the next epoch may have begun during the wait for the lock
		s.resignLocked(s.ctx)
	}
}

// superviseRole does the work of a leader, of a follower, or of a replica that has no leader.
func (s *supervisor) superviseRole(in *instance) (needsTick bool) {
	switch {
	case in.raft().State() == raft.Leader:
		// It is elected, and begins its epoch or looks after the members.
		s.foundLeader()
		return s.lead(in)
	case in.leader() != Member{}:
		// It follows. The library must not give that leader up only because a congested link delays its heartbeats.
		s.foundLeader()
		in.keepLeader()
		return false
	default:
		// It knows no leader. The library would wait for its long timeout, so the supervisor starts the election when
		// it is this replica's turn.
		return s.seekLeader(in)
	}
}

func (g *Group) currentProposer() *proposer {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.proposer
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
