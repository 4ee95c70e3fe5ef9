package consensus

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// changeTimeout limits the wait for the library to accept a membership change. The next inspection tries again.
const changeTimeout = 100 * time.Millisecond

// minTolerantVoters is the size of the smallest group that survives the loss of a voter.
const minTolerantVoters = 3

// probe is a leader's question for the replica on a wanted server.
type probe struct {
	asked       time.Time
	open        bool
	incarnation uint64 // the answer; 0 if there is none
}

// reconfigure makes at most one change towards the wanted membership, and reports whether more remain.
func (s *supervisor) reconfigure(in *instance) (needsTick bool) {
	s.mu.Lock()
	members := s.position.members
	applied := s.position.index
	wanted := s.wanted
	observers := s.observers
	paused := s.proposer == nil || s.proposer.paused
	s.mu.Unlock()
	if len(wanted) == 0 {
		return false
	}
	if paused || in.disk.log.latest().index != members.index {
		return true
	}
	change := func(verb string, m Member) (raft.ServerID, raft.ServerAddress, uint64, time.Duration) {
		s.logger.Info(verb, "server", m.Server)
		return raft.ServerID(m.id()), raft.ServerAddress(m.id()), members.index, changeTimeout
	}
	complete := !slices.ContainsFunc(wanted, func(server string) bool {
		votes := func(m membershipEntry) bool { return m.Server == server && m.voter && !in.progressOf(m.Member).gone }
		return !slices.Contains(observers, server) && !slices.ContainsFunc(members.list, votes)
	})
	if complete && !slices.Contains(wanted, s.node.server) {
		if to, err := s.successor(in, ""); err == nil && slices.Contains(wanted, to.Server) {
			s.startTransfer(to.Server)
		}
		return true
	}
	verified := complete && s.scrubIfOthersLeave() == nil
	for _, m := range members.list {
		if m.Member == in.self {
			continue
		}
		// A voter stays until its replacement votes and the leader has read its own copy. A silent one stays only while
		// the others would tolerate no failure without it, and it is not replaced.
		dispensable := !in.responsive(m.Member) && (complete || members.without(m.Member).voters() >= minTolerantVoters)
		unwanted := !slices.Contains(wanted, m.Server) && (verified || !m.voter || dispensable)
		if (unwanted || in.progressOf(m.Member).gone) && members.without(m.Member).hasQuorum(in.responsive) {
			id, _, index, timeout := change("Removing a member", m.Member)
			in.raft().RemoveServer(id, index, timeout)
			return true
		}
	}
	for _, server := range wanted {
		if members.hasServer(server) {
			continue
		}
		if incarnation := in.probe(server); incarnation != 0 {
			in.forgetProgress(Member{server, incarnation}) // a restored server can return as a member that was removed
			in.raft().AddNonvoter(change("Adding a learner", Member{server, incarnation}))
			return true
		}
	}
	for _, m := range members.list {
		if slices.Contains(observers, m.Server) {
			if m.voter && m.Member != in.self && members.without(m.Member).hasQuorum(in.responsive) {
				id, _, index, timeout := change("Demoting a voter", m.Member)
				in.raft().DemoteVoter(id, index, timeout)
				return true
			}
		} else if !m.voter && slices.Contains(wanted, m.Server) && in.responsive(m.Member) {
			if p := in.progressOf(m.Member); p.current(applied) {
				in.raft().AddVoter(change("Promoting a learner", m.Member))
				return true
			}
		}
	}
	return !members.consistsOf(wanted, observers...)
}

// probe returns the incarnation of the replica on a server. If that is not known, it asks and returns 0.
func (in *instance) probe(server string) uint64 {
	in.mu.Lock()
	p := in.probes[server]
	switch {
	case p != nil && p.incarnation != 0:
		delete(in.probes, server)
		in.mu.Unlock()
		return p.incarnation
	case p != nil && (p.open || time.Since(p.asked) < tickInterval/2):
		in.mu.Unlock()
		return 0
	case in.probes == nil:
		in.probes = make(map[string]*probe)
	}
	p = &probe{asked: time.Now(), open: true}
	in.probes[server] = p
	in.mu.Unlock()
	g := in.group
	g.node.Up(server) // starts watching it
	g.call(in.disk, Member{Server: server}, &frame{kind: kindProbe}, callTicks, func(answer *frame) {
		in.mu.Lock()
		defer in.mu.Unlock()
		p.open = false
		if answer != nil && answer.outcome == delivered {
			p.incarnation = answer.from
			g.poke()
		}
	})
	return 0
}

// startTransfer passes the leadership on in the background, unless an attempt of this term is still running. One of
// an earlier term may wait until its timeout, if this replica was removed before it heard of its successor.
func (s *supervisor) startTransfer(server string) {
	p := s.currentProposer()
	if p == nil {
		return
	}
	running := p.transferring.Swap(true)
	if running {
		return
	}
	transfer := s.options.Transfer
	if transfer == nil {
		transfer = s.Transfer
	}
	s.tasks.Go(func() {
		defer p.transferring.Store(false)
		_ = transfer(s.ctx, server) // a failure is tried again
	})
}
