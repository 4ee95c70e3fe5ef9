package consensus

import (
	"fmt"
	"math"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file makes every change of a replica's recovery.State. The other files report events.

// note applies an event to a position in memory.
func (p *position) note(e recovery.Event) { p.state = p.state.After(e) }

// noteOpened applies what is known of a store when a replica is opened from it.
func (p *position) noteOpened(setAside bool) {
	p.note(recovery.Opened)
	if setAside && p.index > 0 {
		p.note(recovery.FoundPutBack)
	} else if setAside {
		p.note(recovery.FoundSetAside)
	}
}

// stored returns the position as it is written to the store, or passed on with a copy.
func (p *position) stored() *position {
	stored := *p
	stored.state = p.state.Stored(p.index == 0)
	return &stored
}

func (g *Group) state() recovery.State {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.position.state
}

// record applies an event, and queues a durable write of the new state.
func (g *Group) record(e recovery.Event) {
	g.mu.Lock()
	d, at := g.disk.Load(), &g.position
	at.note(e)
	g.stale = g.stale || at.incomplete()
	d.writer.enqueue(storage.Durable, []storage.Op{d.putPosition(at)}, nil)
	g.mu.Unlock()
	d.writer.send()
	g.poke()
}

// resumeAt continues with the disk and the position of a store that was reopened after a failure.
func (g *Group) resumeAt(d *disk, at position) {
	g.mu.Lock()
	at.state = g.position.state.Resumed(at.state)
	g.position = at
	g.stale = true
	g.disk.Store(d)
	g.mu.Unlock()
	g.stored.Store(at.index)
	if at.incomplete() {
		g.record(recovery.FellBehind) // the store may not say so yet
	}
}

// install applies an event and replaces the rest of the position, in one durable batch with ops. No instance runs.
func (g *Group) install(e recovery.Event, at position, ops []storage.Op) error {
	d := g.disk.Load()
	g.mu.Lock()
	at.state = g.position.state.After(e)
	g.position = at
	g.stale = at.incomplete()
	d.writer.enqueue(storage.Durable, append(ops, d.putPosition(&at)), nil)
	g.mu.Unlock()
	err := d.writer.writeAndWait()
	if err == nil && at.index > 0 {
		g.mu.Lock()
		g.position.note(recovery.Replaced)
		g.mu.Unlock()
	}
	g.stored.Store(at.index)
	g.progress.notify()
	return err
}

// rejoin makes the replica a new member, which votes again only after it has caught up. The event is RolledBack,
// HistoryLost or Superseded. Only the first keeps the log.
func (s *supervisor) rejoin(e recovery.Event) {
	s.cancelCatchUp()
	s.halt()
	d, at := s.disk.Load(), s.currentPosition()
	v := d.vote.get().renewed(s.node.random)
	forks := e == recovery.HistoryLost || e == recovery.Superseded && s.exceedsAncestor(&at)
	v.forked = forks || v.isForked(&at)
	if forks {
		if err := s.keepLogged(at); err != nil {
			d.writer.fail(fmt.Errorf("keeping the log of another history: %w", err))
			return
		}
	}
	var ops []storage.Op
	switch e {
	case recovery.HistoryLost:
		at = position{term: 1} // its machine has data, so a rescue should prefer it to an empty replica
		ops = d.resetLog(&at, true)
	case recovery.Superseded:
		at = position{}
		ops = d.resetLog(&at, true)
		s.mu.Lock()
		v.generation = s.superseded
		s.mu.Unlock()
		v.term = 0
		s.beginTerm = 0
		s.setRemovedAt(0)
	}
	_ = s.install(e, at, append(ops, d.vote.set(v))) // a failure stops the replica
}

// keepLogged passes the steps after a position to GroupOptions.KeepLogged.
func (s *supervisor) keepLogged(at position) error {
	d := s.disk.Load()
	if _, last, _ := d.log.extent(); s.options.KeepLogged == nil || at.partial() || last <= at.index {
		return nil
	}
	s.record(recovery.StepFailed) // the store is about to differ from the position
	if err := d.writer.writeAndWait(); err != nil {
		return err
	}
	return s.options.KeepLogged(s.ctx, s.unapplied(s.ctx, at, math.MaxUint64))
}

// endProbation lets the replica vote freely.
func (g *Group) endProbation() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.probation = nil
	g.position.note(recovery.Verified)
}

// superviseProvisional lets the group accept writes once most of its servers vote again.
func (s *supervisor) superviseProvisional() {
	at := s.currentPosition()
	if !at.state.Provisional {
		return
	}
	wanted := s.wantedVoters()
	isLatest := at.members.index == s.disk.Load().log.latest().index // an earlier one may be from before the restart
	if !isLatest || len(wanted) == 0 || at.members.voters() <= len(wanted)/2 {
		return
	}
	s.applying.Lock()
	defer s.applying.Unlock()
	s.record(recovery.MajorityRejoined)
	if s.currentProposer() != nil && s.state().May().Write {
		s.machine.Lead()
	}
}

func (g *Group) wantedVoters() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	observes := func(server string) bool { return slices.Contains(g.observers, server) }
	return slices.DeleteFunc(slices.Clone(g.wanted), observes)
}
