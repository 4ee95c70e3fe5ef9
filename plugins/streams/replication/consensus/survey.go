package consensus

import (
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

const (
	// surveyInterval is how often a replica without a leader checks whether its group can still elect one.
	surveyInterval = 500 * time.Millisecond
	// waitingInterval replaces it while the group waits for servers that are down.
	waitingInterval = 5 * time.Second
	// A group is restarted after so many surveys in a row have found it lost. It takes more while an older membership
	// is left that might still elect a leader.
	surveysIfCertain  = 2
	surveysIfDoubtful = 20
)

// SetHolders lists every server that may hold a replica: the wanted ones, and those that have not left yet. Call it on
// every replica. It turns on the automatic rescue of a group that can never elect a leader again, because most of its
// voters have returned with new incarnations. When all holders answer, the one with the most data restarts the group.
func (g *Group) SetHolders(servers []string) {
	g.mu.Lock()
	g.holders = slices.Compact(slices.Sorted(slices.Values(servers)))
	g.mu.Unlock()
	g.poke()
}

// SetRemoved says which holders were removed from the cluster: each is recovery.Removed or recovery.Gone. The group
// keeps the map.
func (g *Group) SetRemoved(holders map[string]recovery.Presence) {
	g.mu.Lock()
	g.removed = holders
	g.mu.Unlock()
	g.poke()
}

// survey is the supervisor's state for the automatic rescue.
type survey struct {
	running  atomic.Bool
	began    time.Time
	holders  map[string]recovery.Presence // when the last one began
	verdicts int                          // in a row that found the group lost and this replica the best
	logged   string                       // what the log says that the group waits for
}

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
		f.body = encodeExtent(extent)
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
	if d.writer.failure() != nil {
		at.note(recovery.FellBehind)
	}
	f.position = at.encode()
	return f
}

// presenceOfHolders returns the holders, and whether one of them is down.
func (g *Group) presenceOfHolders() (holders map[string]recovery.Presence, someDown bool) {
	g.mu.Lock()
	servers, removed := g.holders, g.removed
	g.mu.Unlock()
	holders = make(map[string]recovery.Presence, len(servers))
	for _, server := range servers {
		presence := removed[server]
		if presence == recovery.Online && !g.node.Up(server) {
			presence = recovery.Offline
		}
		holders[server] = presence
		someDown = someDown || presence == recovery.Offline || presence == recovery.Removed
	}
	return holders, someDown
}

// superviseSurvey starts a survey if one is due.
func (s *supervisor) superviseSurvey(in *instance) (needsTick bool) {
	holders, someDown := s.presenceOfHolders()
	if _, holds := holders[s.node.server]; !holds {
		s.survey.verdicts = 0
		return false
	}
	if someDown {
		s.survey.verdicts = 0
	}
	age := time.Since(s.survey.began)
	stillWaits := someDown && s.survey.logged != "" && maps.Equal(holders, s.survey.holders)
	if stillWaits && age < waitingInterval {
		return false
	}
	if time.Since(s.leaderless) < surveyInterval || age < surveyInterval || s.survey.running.Load() {
		return true
	}
	s.survey.running.Store(true)
	s.survey.began = time.Now()
	s.survey.holders = holders
	s.tasks.Go(func() {
		defer s.survey.running.Store(false)
		plan := in.planRecovery(holders, someDown)
		_ = s.do(s.ctx, func(s *supervisor) error { // it fails only when the group closes
			s.endSurvey(in.self, plan)
			return nil
		})
	})
	return true
}

// endSurvey restarts the group if enough surveys have chosen this replica, and it can read all its data.
func (s *supervisor) endSurvey(self Member, plan recovery.Plan) {
	if in := s.instance.Load(); in == nil || in.self != self || in.leader() != (Member{}) {
		s.survey.verdicts = 0
		return
	}
	if plan.Action != recovery.Restart || plan.From != self.Server {
		s.survey.verdicts = 0
		s.publishPlan(plan)
		return
	}
	if s.awaitsData() {
		s.survey.verdicts = 0
		s.record(recovery.FoundSetAside)
		return
	}
	s.survey.verdicts++
	unverified := s.requireScrub()
	if unverified != nil && !errors.Is(unverified, ErrScrubbing) {
		plan = plan.Unverified(unverified)
	}
	s.publishPlan(plan)
	needed := surveysIfCertain
	if plan.Doubtful {
		needed = surveysIfDoubtful
	}
	if unverified != nil || s.survey.verdicts < needed {
		return
	}
	if err := s.rescue(recovery.AdoptedProvisionally); err != nil {
		s.logger.Error("Failed to restart a group that has lost most of its members", "error", err)
		s.survey.verdicts = 0
	}
}

// awaitsData reports whether this replica has never had any data, although its group has.
func (s *supervisor) awaitsData() bool {
	at := s.currentPosition()
	_, lastTerm := s.disk.Load().log.lastEntry(&at)
	empty := lastTerm == 0 && !at.partial()
	return empty && s.options.AwaitsData != nil && s.options.AwaitsData()
}

// publishPlan keeps a plan for Group.Obstacle. It logs a wait that lasts longer than servers take to start together.
func (s *supervisor) publishPlan(plan recovery.Plan) {
	s.plan.Store(&plan)
	lasts := !s.leaderless.IsZero() && time.Since(s.leaderless) >= waitingInterval
	condition := plan.Condition
	if cause := s.unwritable(); cause != "" {
		condition = recovery.WhileUnwritable(cause, s.node.server)
	}
	if plan.Action == recovery.Wait && lasts && condition.On != s.survey.logged {
		s.survey.logged = condition.On
		s.logger.Error("The group has lost its majority, and is not restarted",
			"reason", diagnosis.Explain(s.options.DoctorName, &condition))
	}
}

// planRecovery runs one survey. While a server is down, many groups may be in an ordinary election, so it reads no
// store until the logs show that this one is not.
func (in *instance) planRecovery(holders map[string]recovery.Presence, someDown bool) recovery.Plan {
	if someDown {
		plan := recovery.Decide(in.surveyHolders(holders, false), recovery.Survey)
		if plan.Action == recovery.None {
			return plan
		}
	}
	return recovery.Decide(in.surveyHolders(holders, true), recovery.Survey)
}

// surveyHolders asks the holders that are online for their replicas. It stops at one that knows a leader.
func (in *instance) surveyHolders(holders map[string]recovery.Presence, measure bool) (replicas []recovery.Replica) {
	for _, server := range slices.Sorted(maps.Keys(holders)) {
		r := recovery.Replica{Server: server, Presence: holders[server]}
		if r.Presence == recovery.Online {
			r = in.surveyHolder(server, measure)
		}
		replicas = append(replicas, r)
		if r.HasLeader {
			break
		}
	}
	return replicas
}

func (in *instance) surveyHolder(server string, measure bool) recovery.Replica {
	var answer *frame
	if server == in.self.Server {
		describe := in.describe
		if measure {
			describe = in.describeExtent
		}
		answer = describe()
		answer.from = in.self.Incarnation
	} else {
		probe := &frame{kind: kindProbe, success: measure}
		answer = in.group.ask(in.group.ctx, in.disk, Member{Server: server}, probe, callTicks)
	}
	silent := recovery.Replica{Server: server, Presence: recovery.Silent}
	if answer == nil || answer.outcome != delivered {
		return silent
	}
	at, err := decodePosition(answer.position)
	if err != nil {
		return silent
	}
	r := at.state.Describe(server, at.index)
	r.HasLeader = answer.hasLeader
	r.LastTerm = answer.logTerm
	r.LastIndex = answer.index
	r.Extent = decodeExtent(answer.body)
	r.Incarnation = answer.from
	r.VoterIncarnations = make(map[string]uint64)
	for _, m := range at.members.list {
		if m.voter {
			r.Voters = append(r.Voters, m.Server)
			r.VoterIncarnations[m.Server] = m.Incarnation
		}
	}
	return r
}
