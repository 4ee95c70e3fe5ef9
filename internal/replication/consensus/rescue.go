package consensus

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// surveyInterval is how often a replica without a leader checks whether its group can still elect one.
	surveyInterval = 500 * time.Millisecond
	// A group is restarted after so many surveys in a row have found it lost. It takes more while an older membership
	// is left that might still elect a leader.
	surveysIfCertain  = 2
	surveysIfDoubtful = 20
)

// Rescue restarts the group with this replica as its only member, for when a majority is gone for good. Everything in
// its log is committed; what only the others had is lost. The servers of SetMembers then rejoin, discard their state
// and copy this one. Rescue fails with ErrIncomplete if a catch-up has begun to overwrite this replica's state.
func (g *Group) Rescue(ctx context.Context) error {
	return g.do(ctx, (*supervisor).rescue)
}

func (s *supervisor) rescue() error {
	d := s.disk.Load()
	if err := d.writer.failure(); err != nil {
		return err
	}
	if s.currentPosition().partial {
		return ErrIncomplete
	}
	s.cancelCatchUp()
	s.halt()
	s.applying.lock()
	defer s.applying.unlock()
	s.mu.Lock()
	at, stale := s.position, s.stale
	s.mu.Unlock()
	if at.partial {
		return ErrIncomplete
	}
	if err := d.writer.writeAndWait(); err != nil {
		return err
	}
	if stale {
		if err := s.reload(); err != nil {
			return err
		}
	}
	// The clock orders generations that know nothing of each other, and the random part tells apart simultaneous ones.
	v := d.vote.get().renewed(s.node.random)
	now := uint64(max(time.Now().UnixMilli(), 0))
	v.generation = max(v.generation>>16+1, now)<<16 | s.node.random.Uint64N(1<<16)
	last, lastTerm := d.log.lastEntry(&at)
	v.term = max(v.term, lastTerm) + 1
	alone := votersOf(1, Member{s.node.server, v.incarnation})
	at.incomplete = false
	at.diverged = false
	at.wholeAt = 0
	var ops []storage.Op
	if at.index == 0 {
		at = position{index: 1, term: v.term, members: alone}
		ops = d.resetLog(&at, true)
	} else {
		data := raft.EncodeConfiguration(alone.configuration())
		op, err := d.log.add([]*raft.Log{{Index: last + 1, Term: v.term, Type: raft.LogConfiguration, Data: data}})
		if err != nil {
			return err
		}
		ops = append(ops, op)
	}
	if err := s.install(d, &at, append(ops, d.vote.set(v))); err != nil {
		return err
	}
	d.log.setDurable(last + 1)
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
		g.poke()
	}
}

// adoptGeneration makes this replica an empty joiner of the group that a rescue has started elsewhere.
func (s *supervisor) adoptGeneration() {
	s.mu.Lock()
	generation, hadState := s.superseded, s.position.index > 0
	s.mu.Unlock()
	d := s.disk.Load()
	if generation <= d.vote.get().generation {
		return
	}
	if hadState {
		s.logger.Warn("The group was restarted from another replica; this one discards its state and rejoins")
	}
	s.cancelCatchUp()
	s.halt()
	v, at := d.vote.get().renewed(s.node.random), position{incomplete: true, partial: true, diverged: true}
	v.generation = generation
	v.term = 0
	s.beginTerm = 0
	s.setRemovedAt(0)
	_ = s.install(d, &at, append(d.resetLog(&at, true), d.vote.set(v))) // a failure stops the replica
}

// SetHolders lists every server that may hold a replica: the wanted ones, and those that have not left yet. Call it on
// every replica. It turns on the automatic rescue of a group that can never elect a leader again, because most of its
// voters have returned with new incarnations. When all holders answer, the one with the longest log restarts the group.
func (g *Group) SetHolders(servers []string) {
	g.mu.Lock()
	g.holders = slices.Compact(slices.Sorted(slices.Values(servers)))
	g.mu.Unlock()
	g.poke()
}

// survey is the supervisor's state for the automatic rescue.
type survey struct {
	running  atomic.Bool
	scrubbed atomic.Bool // since the group last had a leader
	next     time.Time
	verdicts int // in a row that found the group lost and this replica the best
}

// holder is the state of one replica in a survey.
type holder struct {
	Member
	lastIndex, lastTerm uint64
	position            position // with the latest membership
}

// describe answers a probe.
func (in *instance) describe() *frame {
	f := in.group.describe(in.disk)
	f.hasLeader = in.leader() != Member{}
	return f
}

// describe returns a frame with the end of the log and the position. A replica whose store has failed counts as
// incomplete.
func (g *Group) describe(d *disk) *frame {
	at := g.currentPosition()
	f := &frame{}
	f.index, f.logTerm = d.log.lastEntry(&at)
	at.members = d.log.latest()
	at.confirmed = g.confirmations()
	at.incomplete = at.incomplete || d.writer.failure() != nil
	f.position = at.encode()
	return f
}

// superviseSurvey starts a survey if one is due.
func (s *supervisor) superviseSurvey(in *instance) (needsTick bool) {
	s.mu.Lock()
	servers := s.holders
	s.mu.Unlock()
	down := func(server string) bool { return !s.node.Up(server) }
	if !slices.Contains(servers, s.node.server) || slices.ContainsFunc(servers, down) {
		s.survey.verdicts = 0
		return false
	}
	now := time.Now()
	if now.Sub(s.leaderless) < surveyInterval || now.Before(s.survey.next) || s.survey.running.Swap(true) {
		return true
	}
	s.survey.next = now.Add(surveyInterval)
	s.tasks.Go(func() {
		defer s.survey.running.Store(false)
		needed := judge(in.self, in.surveyHolders(servers))
		if needed > 0 && s.options.Repairer != nil && !s.survey.scrubbed.Load() {
			s.survey.scrubbed.Store(true)
			if err := s.options.Repairer.Scrub(s.ctx); err != nil && s.ctx.Err() == nil {
				s.logger.Warn("Failed to repair the replica before restarting its group", "error", err)
			}
		}
		_ = s.do(s.ctx, func(s *supervisor) error {
			now := s.instance.Load()
			s.survey.verdicts++
			if needed == 0 || now == nil || now.self != in.self || now.leader() != (Member{}) {
				s.survey.verdicts = 0
			} else if s.survey.verdicts >= needed {
				if err := s.rescue(); err != nil {
					s.logger.Error("Failed to restart a group that has lost most of its members", "error", err)
					s.survey.verdicts = 0
				}
			}
			return nil
		})
	})
	return true
}

// surveyHolders returns the state of all holders, or nil if one does not answer or knows a leader.
func (in *instance) surveyHolders(servers []string) []holder {
	var holders []holder
	for _, server := range servers {
		answer := in.describe()
		answer.from = in.self.Incarnation
		if server != in.self.Server {
			answer = in.group.ask(in.group.ctx, in.disk, Member{Server: server}, &frame{kind: kindProbe}, callTicks)
		}
		if answer == nil || answer.outcome != delivered || answer.hasLeader {
			return nil
		}
		at, err := decodePosition(answer.position)
		if err != nil {
			return nil
		}
		holders = append(holders, holder{Member{server, answer.from}, answer.index, answer.logTerm, at})
	}
	return holders
}

// judge returns after how many equal surveys self should restart the group, or 0 if it should not.
func judge(self Member, holders []holder) int {
	slices.SortFunc(holders, func(a, b holder) int {
		return cmp.Or(cmp.Compare(b.lastTerm, a.lastTerm), cmp.Compare(b.lastIndex, a.lastIndex),
			cmp.Compare(b.position.index, a.position.index), compareServers(a.Member, b.Member))
	})
	mayExist := func(m Member) bool {
		return !slices.ContainsFunc(holders, func(h holder) bool { return h.Server == m.Server && h.Member != m })
	}
	viable := func(h holder) bool { return h.position.members.hasQuorum(mayExist) }
	best := slices.IndexFunc(holders, func(h holder) bool { return !h.position.partial })
	switch {
	case best < 0 || holders[best].Member != self || viable(holders[0]):
		return 0
	case slices.ContainsFunc(holders, viable):
		return surveysIfDoubtful
	}
	return surveysIfCertain
}
