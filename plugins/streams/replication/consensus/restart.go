package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// This file decides when the supervisor replaces the library's instance. A new instance knows no leader and does not
// lead, so it grants pre-votes and can campaign at once. The library itself would wait for backstopTimeout.

const (
	// leaderSilence is how long a follower waits for a leader whose server is up. Heartbeats come at least twice as
	// often.
	leaderSilence = 10 * time.Second
	// commitLimit is how long a leader waits for an entry to be committed before it gives way.
	commitLimit = 8 * time.Second
)

// reasonToRestart says why the instance must be replaced, or returns "".
func (s *supervisor) reasonToRestart(in *instance) string {
	if in == nil {
		// The group has just started, or the supervisor has stopped the instance: after a failure of the store, or to
		// change the replica's state.
		return "none is running"
	}
	in.mu.Lock()
	retired := in.retired
	lost := in.lost
	heard := in.heard
	in.lost = ""
	in.mu.Unlock()
	switch {
	case retired != "":
		// An entry of this leader was lost, so none of its later ones can apply (invariant 2); see instance.retire.
		return retired
	case in.raft().State() == raft.Leader:
		return s.reasonToStopLeading(in)
	default:
		return s.reasonToStopFollowing(in, lost, heard)
	}
}

// reasonToStopFollowing is reasonToRestart for a follower or candidate. lost is the server of its last leader, if that
// has just gone down, or said that it no longer leads or has removed this replica. heard is when a leader last spoke.
//
// It notes a leader that it gives up in lostLeader, so that the other voters do not wait for that one to campaign.
func (s *supervisor) reasonToStopFollowing(in *instance, lost string, heard time.Time) string {
	leader := in.leader()
	followsAnother := leader.Server != "" && leader != in.self
	switch {
	case lost != "" && leader.Server == lost:
		// The library still names the lost leader, and so would refuse the pre-votes for its successor.
		s.lostLeader = lost
		return "the leader is gone"
	case lost != "" && leader.Server == "" && in.raft().State() == raft.Follower:
		// The library names no leader, but the lost one has spoken to this instance, which keeps it from campaigning;
		// see canCampaign. A candidate is left alone, since its election is under way.
		s.lostLeader = lost
		return "the leader is gone"
	case followsAnother && time.Since(heard) > leaderSilence && !s.node.congested(leader.Server, leaderSilence):
		// The leader's heartbeats have stopped, although its server may be up. A congested link does not count,
		// because the heartbeats may be waiting in its queue.
		s.lostLeader = leader.Server
		return "the leader is silent"
	case followsAnother && !s.node.Up(leader.Server):
		// The leader's server is down, and lost does not say so. It may have gone down before this instance handled
		// its first append.
		s.lostLeader = leader.Server
		return "the leader is silent"
	case time.Since(in.started) > backstopTimeout/2 && in.canCampaign() && in.isSoleVoter() && in.abstains():
		// This replica may be an old copy, and must not lead yet (invariant 7). Holding back its vote requests is
		// no help, because a sole voter sends none. A new instance starts the library's election timeout again.
		return "the library would elect a replica on probation"
	}
	return ""
}

// reasonToStopLeading is reasonToRestart for an instance that the library has made the leader.
func (s *supervisor) reasonToStopLeading(in *instance) string {
	s.mu.Lock()
	p, incomplete := s.proposer, s.position.incomplete()
	serving := p != nil // the entry that begins its epoch is applied
	proposalOverdue := serving && len(p.proposed) > 0 && time.Since(p.since) > commitLimit
	s.mu.Unlock()
	epochOverdue := !serving && s.beginTerm == in.raft().CurrentTerm() && time.Since(s.beginTime) > commitLimit
	members := in.disk.log.latest()
	switch {
	case incomplete && serving:
		// Its state needs a copy or a repair, and superviseCatchUp starts neither while it serves.
		return "the leader must catch up"
	case incomplete && len(members.list) > 1:
		// It was elected but may not serve, so it makes way for another member. A replica that is the only member stays
		// elected, and tries to repair itself.
		return "the leader must catch up"
	case !members.hasQuorum(in.responsive):
		// It can commit nothing. Its steps fail now, rather than when the library's lease ends.
		return "the leader has lost its majority"
	case in.waitsForNetwork(members):
		// A congested link to a voter may be what delays the commit, and a new election would not make it faster.
		return ""
	case proposalOverdue:
		// Steps are waiting, and none was committed for too long, although a majority answers.
		return "the leader commits nothing"
	case epochOverdue:
		// It was elected, but cannot serve until the entry that begins its epoch is applied (invariant 2).
		return "the leader commits nothing"
	}
	return ""
}
