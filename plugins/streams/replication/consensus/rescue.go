package consensus

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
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
//
// The machine's state is made usable first, because that needs the old log and can fail. The new vote, position and log
// are then stored in one batch, so a crash leaves the replica either in its old generation or in the new one.
func (s *supervisor) rescue(e recovery.Event) error {
	d := s.disk.Load()
	if err := d.writer.failure(); err != nil {
		return err
	}
	if s.state().Data.IsPartial() && s.options.Repairer == nil {
		// Nothing can use an unfinished copy. Refusing here lets the catch-up go on.
		return ErrIncomplete
	}
	s.cancelCatchUp()
	s.halt()
	s.applying.Lock()
	defer s.applying.Unlock()
	at, err := s.prepareMachine(d)
	if err != nil {
		return err
	}
	last, lastTerm := d.log.lastEntry(&at)
	former := d.vote.get()
	v := former.rescued(lastTerm, s.node.random)
	// A recent copy waits for entries that its source had applied. Those that the log lacks will never come, and until
	// its index reached wholeAt, no other replica could copy this one.
	at.wholeAt = 0
	alone := votersOf(1, Member{s.node.server, v.incarnation})
	var ops []storage.Op
	var durable uint64
	if at.index == 0 || at.partial() {
		// No log continues the state, so the group begins as a new one does, with this replica as its founder.
		at = position{index: foundingIndex, term: v.term, members: alone}
		ops = d.resetLog(&at, true)
		durable = foundingIndex
	} else {
		// The log stays, and one more entry makes this replica the only voter, which then commits all of it. The
		// ancestor is taken before that entry is added, since it describes the former generation.
		s.ancestor.Store(&ancestor{former.generation, v.generation, d.log.termEnds(&at)})
		data := raft.EncodeConfiguration(alone.configuration())
		op, err := d.log.add([]*raft.Log{{Index: last + 1, Term: v.term, Type: raft.LogConfiguration, Data: data}})
		if err != nil {
			return err
		}
		ops = []storage.Op{op}
		durable = last + 1
	}
	if err := s.install(e, at, append(ops, d.vote.set(v))); err != nil {
		return err
	}
	d.log.setDurable(durable)
	s.setRemovedAt(0) // a removal from the former group would keep it from campaigning
	s.foundLeader()
	s.logger.Warn("Restarted the group from this replica; steps that only other replicas had are lost",
		"last_index", last)
	return nil
}

// prepareMachine gives the machine a state from which a rescue can start, and returns the replica's position. The
// caller has stopped the instance and the catch-up, and holds applying.
func (s *supervisor) prepareMachine(d *disk) (position, error) {
	s.mu.Lock()
	at, stale := s.position, s.stale
	s.mu.Unlock()
	if at.partial() && (s.options.Repairer == nil || mistake.IgnoresPartialCopy.Planted()) {
		// A catch-up has begun to overwrite the state just before it was cancelled.
		return at, ErrIncomplete
	}
	if err := d.writer.writeAndWait(); err != nil { // the machine is about to read the store
		return at, err
	}
	switch {
	case at.partial():
		// The store has a part of a copy, and the log may have later steps. The machine keeps what it can of both.
		if err := s.options.Repairer.KeepPartial(s.ctx, s.unapplied(s.ctx, at, math.MaxUint64)); err != nil {
			return at, fmt.Errorf("keeping an unfinished copy: %w", err)
		}
		return at, nil
	case stale:
		// Memory may differ from the store. The machine reloads while the replica still counts as incomplete, which
		// tells it to salvage what it can.
		return at, s.reload()
	default:
		return at, nil
	}
}

// rescued returns the vote with which a replica begins a new generation. lastTerm is that of its last entry.
func (v vote) rescued(lastTerm uint64, random *rand.Rand) vote {
	v = v.renewed(random)
	// The clock orders generations that know nothing of each other, and the random part tells apart simultaneous ones.
	now := uint64(max(time.Now().UnixMilli(), 0))
	v.generation = max(v.generation>>16+1, now)<<16 | random.Uint64N(1<<16)
	// This replica's history is now the group's. Otherwise later damage would count as a fork; see isForked.
	v.forked = false
	// Terms never fall along a log.
	v.term = max(v.term, lastTerm) + 1
	return v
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
