package consensus

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/internal/streams/replication/recovery"
	"github.com/trellismq/trellis/sdk/storage"
)

// Rescue restarts the group with this replica as its only member, for when a majority is gone for good. Everything in
// its log is committed; the group loses what only the others had. The servers of SetMembers then rejoin,
// and copy this one. It first repairs what it can from those that are up. Without a Repairer, Rescue fails with
// ErrIncomplete if a catch-up has begun to overwrite this replica's state.
func (g *Group) Rescue(ctx context.Context) error {
	otherIsUp := func(m MemberStatus) bool { return m.Online && m.Server != g.node.server }
	if slices.ContainsFunc(g.Status().Members, otherIsUp) {
		if err := g.awaitScrub(ctx); err != nil {
			return err
		}
	}
	return g.do(ctx, func(s *supervisor) error { return s.rescue(recovery.Adopted) })
}

// rescue restarts the group. The event is Adopted or AdoptedProvisionally.
func (s *supervisor) rescue(e recovery.Event) error {
	d := s.disk.Load()
	if err := d.writer.failure(); err != nil {
		return err
	}
	if s.state().Data.IsPartial() && s.options.Repairer == nil {
		return ErrIncomplete
	}
	s.cancelCatchUp()
	s.halt()
	s.applying.Lock()
	defer s.applying.Unlock()
	s.mu.Lock()
	at, stale := s.position, s.stale
	s.mu.Unlock()
	if at.partial() && (s.options.Repairer == nil || mistake.IgnoresPartialCopy.Planted()) {
		return ErrIncomplete
	}
	if err := d.writer.writeAndWait(); err != nil {
		return err
	}
	if at.partial() {
		if err := s.options.Repairer.KeepPartial(s.ctx, s.unapplied(s.ctx, at, math.MaxUint64)); err != nil {
			return fmt.Errorf("keeping an unfinished copy: %w", err)
		}
	} else if stale {
		if err := s.reload(); err != nil {
			return err
		}
	}
	// The clock orders generations that know nothing of each other, and the random part tells apart simultaneous ones.
	v := d.vote.get().renewed(s.node.random)
	former := v.generation
	now := uint64(max(time.Now().UnixMilli(), 0))
	v.generation = max(v.generation>>16+1, now)<<16 | s.node.random.Uint64N(1<<16)
	v.forked = false
	last, lastTerm := d.log.lastEntry(&at)
	v.term = max(v.term, lastTerm) + 1
	alone := votersOf(1, Member{s.node.server, v.incarnation})
	at.wholeAt = 0
	var ops []storage.Op
	durable := last + 1
	if at.index == 0 || at.partial() {
		durable = foundingIndex
		at = position{index: foundingIndex, term: v.term, members: alone}
		ops = d.resetLog(&at, true)
	} else {
		s.ancestor.Store(&ancestor{former, v.generation, d.log.termEnds(&at)})
		data := raft.EncodeConfiguration(alone.configuration())
		op, err := d.log.add([]*raft.Log{{Index: last + 1, Term: v.term, Type: raft.LogConfiguration, Data: data}})
		if err != nil {
			return err
		}
		ops = append(ops, op)
	}
	if err := s.install(e, at, append(ops, d.vote.set(v))); err != nil {
		return err
	}
	d.log.setDurable(durable)
	s.setRemovedAt(0)
	s.foundLeader()
	s.logger.Warn("Restarted the group from this replica; steps that only other replicas had are lost",
		"last_index", last)
	return nil
}

// noteGeneration records a generation that another server has reported. A server that should hold no replica may have
// an outdated one, and is ignored.
func (g *Group) noteGeneration(server string, generation uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	trusted := len(g.wanted) == 0 || slices.Contains(g.wanted, server) || slices.Contains(g.holders, server)
	if trusted && generation > g.superseded {
		g.superseded = generation
		g.reportedBy = server
		g.poke()
	}
}

// adoptGeneration makes this replica an empty joiner of the group that a rescue has started elsewhere.
func (s *supervisor) adoptGeneration() {
	s.mu.Lock()
	generation, hadState := s.superseded, s.position.index > 0
	server := s.reportedBy
	s.mu.Unlock()
	d := s.disk.Load()
	if generation <= d.vote.get().generation {
		return
	}
	if hadState {
		s.logger.Warn("The group was restarted from another replica; this one rejoins")
	}
	s.halt()
	s.fetchAncestor(server)
	s.rejoin(recovery.Superseded)
}
