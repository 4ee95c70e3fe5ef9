package consensus

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

// Status describes a group as one replica sees it.
type Status struct {
	Self        Member
	Leader      string    // the leader's server; empty if none is known
	LeaderSince time.Time // when this replica learned of that leader
	Leading     bool      // this replica leads, and accepts steps
	State       string    // LEADER, CANDIDATE, FOLLOWER or CLOSED
	Current     bool      // see Group.Current
	CatchingUp  bool      // the replica needs a copy from another one, or is fetching it
	// Removed is set when a leader has reported that this replica is no member, and SetMembers does not want it.
	Removed bool
	// Settled is set when the applied membership consists of exactly the wanted voters and observers.
	Settled bool
	Err     error // why the replica has stopped; it keeps trying to resume
	// Unverified says on a leader why the holders that are not wanted must still keep their data: ErrScrubbing, or the
	// failure of Repairer.Scrub.
	Unverified error
	// Recovery says how far the replica can be trusted.
	Recovery recovery.State
	// Forked says that the machine may hold committed steps that the group lacks. Machine.CatchUp must save them first.
	Forked bool

	Term        uint64
	Vote        string // the server that got this replica's vote in Term
	LeaderEpoch uint64 // the index of the entry with which the latest applied leader began
	Generation  uint64 // rises when the group is restarted from a single replica
	Commit      uint64
	Applied     uint64
	FirstIndex  uint64 // of the Raft log
	LastIndex   uint64
	LastTerm    uint64 // of the entry at LastIndex; the most recent replica has the highest, then the highest index
	LogBytes    int64
	Pending     int // steps that were submitted and are not committed

	Members []MemberStatus // the applied membership, this replica included, ordered by server
}

// MemberStatus describes one member. Only the leader knows Current, Lag and LastContact of all others.
type MemberStatus struct {
	Member
	Voter       bool
	Online      bool // its server is up
	Current     bool
	Lag         uint64    // committed entries that it lacks
	LastContact time.Time // zero if there was none, and for this replica
}

// Whole reports whether the replica has applied all steps that its last copy may already include. Machine.Follow may
// call it.
func (g *Group) Whole() bool {
	at := g.currentPosition()
	return at.whole()
}

// Status returns the state of the group. It does not block.
func (g *Group) Status() Status {
	d, in := g.disk.Load(), g.instance.Load()
	g.mu.Lock()
	at := g.position
	removedAt := g.removedAt
	wanted := g.wanted
	observers := g.observers
	elected := g.proposer != nil
	s := Status{Leading: g.writableLocked() != nil, Err: g.err, State: "CLOSED", LeaderSince: g.leaderSince}
	s.Unverified = g.unverifiedLocked()
	if g.proposer != nil {
		s.Pending = g.proposer.pending
	}
	g.mu.Unlock()

	vote := d.vote.get()
	s.Self = Member{g.node.server, vote.incarnation}
	s.Term = vote.term
	s.Generation = vote.generation
	if vote.votedTerm == vote.term {
		s.Vote = parseMember(vote.votedFor).Server
	}
	s.Current = g.Current()
	s.CatchingUp = at.incomplete()
	s.Recovery = at.state
	s.Forked = vote.isForked(&at)
	s.Removed = removedAt > d.log.latest().index && !slices.Contains(wanted, g.node.server)
	s.Settled = at.members.consistsOf(wanted, observers...)
	s.LeaderEpoch = at.leaderEpoch
	s.Applied = at.index
	s.Commit = at.index
	s.FirstIndex, s.LastIndex, s.LogBytes = d.log.extent()
	_, s.LastTerm = d.log.lastEntry(&at)
	if in != nil {
		s.State = in.stateName()
		s.Leader = in.leader().Server
		s.Commit = max(in.raft().CommitIndex(), at.index)
		if s.Err == nil && in.outOfRoom() {
			s.Err = ErrNoRoom
		}
	}
	if s.Leading {
		s.Leader = g.node.server
	} else if s.Leader == g.node.server { // elected, but not serving yet
		s.Leader = ""
	}
	if s.Leader == "" {
		s.LeaderSince = time.Time{}
	}
	for _, m := range at.members.list {
		ms := MemberStatus{Member: m.Member, Voter: m.voter, Online: g.node.Up(m.Server)}
		switch {
		case m.Member == s.Self:
			ms.Current = s.Current
		case in == nil:
		case elected:
			p := in.progressOf(m.Member)
			ms.Current = ms.Online && p.current(at.index)
			ms.LastContact = p.contact
			if p.failingSince.IsZero() {
				ms.LastContact = g.extendContact(m.Server, p.contact)
			}
			ms.Lag = at.index - min(at.index, p.match)
		case m.Server == s.Leader:
			ms.LastContact = g.extendContact(m.Server, in.raft().LastContact())
			ms.Current = true
		}
		s.Members = append(s.Members, ms)
	}
	slices.SortStableFunc(s.Members, func(a, b MemberStatus) int { return compareServers(a.Member, b.Member) })
	return s
}

// extendContact returns the last contact with a member that has answered before. An idle group sends few heartbeats,
// so the pings between the servers count too.
func (g *Group) extendContact(server string, contact time.Time) time.Time {
	if heard := g.node.lastHeard(server); !contact.IsZero() && heard.After(contact) {
		return heard
	}
	return contact
}

// differs reports whether a change from s to other is worth a call of OnChange.
func (s *Status) differs(other *Status) bool {
	sameMember := func(a, b MemberStatus) bool { return a.Member == b.Member && a.Voter == b.Voter }
	return s.Self != other.Self || s.Leader != other.Leader || s.Leading != other.Leading ||
		s.LeaderEpoch != other.LeaderEpoch || s.Recovery != other.Recovery ||
		s.Current != other.Current || s.CatchingUp != other.CatchingUp || s.Removed != other.Removed ||
		s.Settled != other.Settled || (s.Err == nil) != (other.Err == nil) ||
		(s.Unverified == nil) != (other.Unverified == nil) ||
		!slices.EqualFunc(s.Members, other.Members, sameMember)
}
