package consensus

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/mistake"
)

const (
	// surveyInterval is how often a replica without a leader checks whether its group can still elect one.
	surveyInterval = 500 * time.Millisecond
	// A group is restarted after so many surveys in a row have found it lost. It takes more while an older membership
	// is left that might still elect a leader.
	surveysIfCertain  = 2
	surveysIfDoubtful = 20
)

// ErrSetAside says why a group that has lost its majority is not rescued automatically.
var ErrSetAside = errors.New("its latest data may be only in a damaged store that was set aside: " +
	"stop that server, back up its new store, put the repaired files back, and restore that backup with " +
	"`trellis store restore --keep-set-aside`; if that is done already or the store is lost, " +
	"`trellis cluster rescue` restarts from the best replica")

// SetHolders lists every server that may hold a replica: the wanted ones, and those that have not left yet. Call it on
// every replica. It turns on the automatic rescue of a group that can never elect a leader again, because most of its
// voters have returned with new incarnations. When all holders answer, the one with the most data restarts the group.
func (g *Group) SetHolders(servers []string) {
	g.mu.Lock()
	g.holders = slices.Compact(slices.Sorted(slices.Values(servers)))
	g.mu.Unlock()
	g.poke()
}

// Provisional reports whether an automatic rescue has left the group with fewer voters than a majority of its members.
// It commits without them, so it must not take writes until they have rejoined.
func (g *Group) Provisional() bool {
	if !g.provisional.Load() {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	leading := g.proposer != nil // until then, the position may have the members from before the rescue
	if leading && 2*g.position.members.voters() > len(g.wanted) {
		g.provisional.Store(false)
	}
	return g.provisional.Load()
}

// survey is the supervisor's state for the automatic rescue.
type survey struct {
	running  atomic.Bool
	next     time.Time
	verdicts int  // in a row that found the group lost and this replica the best
	refused  bool // ErrSetAside was logged since the group last had a leader
}

// holder is the state of one replica in a survey.
type holder struct {
	Member
	lastIndex, lastTerm uint64
	position            position // with the latest membership
	extent              *Extent  // nil if unknown
}

func (h *holder) state() ReplicaState {
	return ReplicaState{Server: h.Server, Extent: h.extent, Unrelated: h.position.unrelated()}
}

// hasState reports whether the replica has, or may regain by itself, a state that its log continues.
func (h holder) hasState() bool { return h.position.index > 0 && !h.position.partial }

// describe answers a probe.
func (in *instance) describe() *frame {
	f := in.group.describe(in.disk)
	f.hasLeader = in.leader() != Member{}
	return f
}

// describeExtent answers the probe of a survey. It reads the store.
func (in *instance) describeExtent() *frame {
	f := in.describe()
	if f.hasLeader {
		return f
	}
	extent, err := in.group.measure()
	if err != nil {
		return &frame{outcome: unavailable}
	}
	if extent != nil {
		f.body = extent.encode()
	}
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
	at.setAside = g.setAside.Load()
	g.mu.Lock()
	at.putBack = g.probation != nil && g.probation.putBack.voters() > 0
	g.mu.Unlock()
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
		holders := in.surveyHolders(servers)
		_ = s.do(s.ctx, func(s *supervisor) error { // it fails only when the group closes
			s.endSurvey(in.self, holders)
			return nil
		})
	})
	return true
}

// endSurvey restarts the group if enough surveys have chosen this replica, and it can read all its data.
func (s *supervisor) endSurvey(self Member, holders []holder) {
	keepsPartial := s.options.Repairer != nil && !mistake.IgnoresPartialCopy.Planted()
	needed, in := judge(self, holders, keepsPartial), s.instance.Load()
	if needed == 0 || in == nil || in.self != self || in.leader() != (Member{}) {
		s.survey.verdicts = 0
		return
	}
	if dependsOnSetAside(holders) {
		if !s.survey.refused {
			s.logger.Error("The group has lost its majority, and is not restarted", "reason", ErrSetAside)
		}
		s.survey.refused = true
		return
	}
	s.survey.verdicts++
	unverified := s.requireScrub()
	if unverified != nil || s.survey.verdicts < needed {
		return
	}
	s.provisional.Store(true)
	if err := s.rescue(); err != nil {
		s.provisional.Store(false)
		s.logger.Error("Failed to restart a group that has lost most of its members", "error", err)
		s.survey.verdicts = 0
	}
}

// surveyHolders returns the state of all holders, or nil if one does not answer or knows a leader.
func (in *instance) surveyHolders(servers []string) []holder {
	var holders []holder
	for _, server := range servers {
		var answer *frame
		if server == in.self.Server {
			answer = in.describeExtent()
			answer.from = in.self.Incarnation
		} else {
			probe := &frame{kind: kindProbe, success: true}
			answer = in.group.ask(in.group.ctx, in.disk, Member{Server: server}, probe, callTicks)
		}
		if answer == nil || answer.outcome != delivered || answer.hasLeader {
			return nil
		}
		at, err := decodePosition(answer.position)
		if err != nil {
			return nil
		}
		member := Member{server, answer.from}
		holders = append(holders, holder{member, answer.index, answer.logTerm, at, decodeExtent(answer.body)})
	}
	return holders
}

// judge returns after how many equal surveys self should restart the group, or 0 if it should not. It sorts the
// holders, the longest log first.
func judge(self Member, holders []holder, keepsPartial bool) int {
	slices.SortFunc(holders, func(a, b holder) int {
		return cmp.Or(cmp.Compare(b.lastTerm, a.lastTerm), cmp.Compare(b.lastIndex, a.lastIndex),
			cmp.Compare(b.position.index, a.position.index), compareServers(a.Member, b.Member))
	})
	mayExist := func(m Member) bool {
		return !slices.ContainsFunc(holders, func(h holder) bool { return h.Server == m.Server && h.Member != m })
	}
	viable := func(h holder) bool { return h.position.members.hasQuorum(mayExist) }
	switch {
	case bestHolder(holders, keepsPartial) != self.Server:
		return 0
	case viable(holders[0]) && (!keepsPartial || slices.ContainsFunc(holders, holder.hasState)):
		return 0
	case slices.ContainsFunc(holders, viable):
		return surveysIfDoubtful
	}
	return surveysIfCertain
}

// bestHolder returns the server of the sorted holders from which a rescue loses least, or "".
func bestHolder(holders []holder, keepsPartial bool) string {
	best := slices.IndexFunc(holders, func(h holder) bool { return !h.position.partial })
	partial := slices.IndexFunc(holders, func(h holder) bool { return h.position.partial })
	if keepsPartial && partial >= 0 && (best < 0 || holders[best].lastTerm == 0) {
		best = partial
	}
	if best < 0 {
		return ""
	}
	states := make([]ReplicaState, len(holders))
	for i := range holders {
		states[i] = holders[i].state()
	}
	return furthest(states[best], states).Server
}

// dependsOnSetAside reports whether a store that was set aside may hold committed steps that none of the sorted holders
// has. That is ruled out only if every majority includes a voter that has kept its state, and was not put back.
func dependsOnSetAside(holders []holder) bool {
	if !slices.ContainsFunc(holders, func(h holder) bool { return h.position.setAside }) {
		return false
	}
	lost := func(m Member) bool {
		return !slices.ContainsFunc(holders, func(h holder) bool {
			return h.Member == m && h.hasState() && !h.position.putBack
		})
	}
	members := holders[0].position.members
	return members.voters() == 0 || members.hasQuorum(lost)
}
