package consensus

import (
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

// How long a replica on probation waits for a server that is up.
const (
	// answerLimit applies to a server that does not answer, or has stored a replica that it has not opened yet.
	answerLimit = 30 * time.Second
	// refusalWait applies to a server that has no replica.
	refusalWait = 4 * time.Second
	// founderWait replaces refusalWait in a new group. A founder that misses the first election votes only once it has
	// followed a leader, so the others give it time to create its replica.
	founderWait = 2 * time.Second
)

// probation restricts the votes of a replica that may have been started on an old copy of its store. That is any
// replica with stored state, and any founder: a copy from before the group existed has no state.
//
// The replica asks all servers that may hold the group for their logs. It abstains until those that are up have
// answered, and then supports no candidate, itself included, whose log ends before one of theirs. Probation ends when
// the replica leads or has caught up with a leader. Group.mu guards it.
type probation struct {
	member   Member // no other incarnation is on probation
	founding bool   // the replica had no entry when it was opened
	// putBack has the replica's members if it has taken the place of a store that was set aside. It may be a backup.
	putBack membership

	committed entryID    // the latest entry that any witness has applied
	members   membership // of that witness
	witnesses map[string]*witness
}

// witness is a server that may know more of the group than the replica on probation.
type witness struct {
	upSince time.Time // zero while it is down
	asked   time.Time
	open    bool // a probe is under way
	refused bool // its last answer was that it has no replica

	described time.Time // when it last described its replica; zero if it never has
	last      entryID   // the end of its log; zero unless it can be elected
	setAside  bool      // its replica stands in for one in a damaged store
}

// newProbation returns nil for a replica that load has made a new member, which has promised nothing.
func (g *Group) newProbation(d *disk, at *position) *probation {
	if d.created && (at.incomplete() || g.node.mistakes.Has(FounderSkipsProbation)) {
		return nil
	}
	self := Member{g.node.server, d.vote.get().incarnation}
	last, _ := d.log.lastEntry(at)
	p := &probation{member: self, founding: last == foundingIndex, witnesses: make(map[string]*witness)}
	if at.state.History == recovery.PutBack {
		p.putBack = d.log.latest()
	}
	return p
}

// witness returns the record of a server, which is asked from now on.
func (p *probation) witness(server string) *witness {
	w := p.witnesses[server]
	if w == nil {
		w = &witness{}
		if server != p.member.Server {
			p.witnesses[server] = w
		}
	}
	return w
}

// requires reports whether a founder must hear a voter of a group that has run, since its own part in that may be lost.
func (p *probation) requires(server string) bool {
	return p.founding && p.committed.index > foundingIndex && p.members.hasVotingServer(server)
}

// awaitsVoter reports whether the replica abstains until a voter answers, however long that takes.
func (p *probation) awaitsVoter() bool {
	for server, w := range p.witnesses {
		if w.described.IsZero() && p.requires(server) {
			return true
		}
	}
	return len(p.awaitedStores()) > 0
}

// awaitedStores returns, for a replica that was put back, the voters that may have what it lacks: they have not
// answered, or their stores are still set aside.
func (p *probation) awaitedStores() (servers []string) {
	for _, m := range p.putBack.list {
		w := p.witnesses[m.Server]
		if m.voter && m.Server != p.member.Server && (w == nil || w.described.IsZero() || w.setAside) {
			servers = append(servers, m.Server)
		}
	}
	return servers
}

// awaits reports whether the replica must abstain until a server has answered.
func (p *probation) awaits(server string, w *witness, state reachability) bool {
	limit := answerLimit
	switch {
	case !w.described.IsZero():
		return false
	case p.requires(server):
		return true
	case state != reachable:
		return state == connecting
	case w.refused && p.founding:
		limit = founderWait
	case w.refused:
		limit = refusalWait
	}
	return w.upSince.IsZero() || time.Since(w.upSince) < limit
}

// witnessStates returns how each witness can be reached, or nil if the replica is not on probation.
func (in *instance) witnessStates() map[string]reachability {
	g, members := in.group, in.disk.log.latest()
	g.mu.Lock()
	p := g.probation
	isNewMember := p == nil || p.member != in.self
	if g.position.state.May().Vote || isNewMember {
		g.mu.Unlock()
		return nil
	}
	for _, m := range members.list {
		p.witness(m.Server)
	}
	for _, server := range slices.Concat(g.wanted, g.holders) {
		p.witness(server)
	}
	servers := slices.Collect(maps.Keys(p.witnesses))
	g.mu.Unlock()
	states := make(map[string]reachability, len(servers))
	for _, server := range servers {
		states[server] = g.node.reachability(server)
	}
	return states
}

// supports reports whether the replica may help to elect the candidate on a server, whose log ends with last.
func (in *instance) supports(candidate string, last entryID) bool {
	g := in.group
	g.mu.Lock()
	p, rolledBack := g.probation, g.missing.Member == in.self
	if p != nil && p.witnesses[candidate] == nil && candidate != in.self.Server {
		p.witness(candidate) // it may be of a later membership, whose other servers it will name
		g.poke()
	}
	g.mu.Unlock()
	states := in.witnessStates()
	if rolledBack || states == nil || g.node.mistakes.Has(IgnoresWitnesses) {
		return !rolledBack
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for server, w := range p.witnesses {
		state, known := states[server]
		if !known || p.awaits(server, w, state) {
			return false
		}
		if state == reachable && time.Since(w.described) < answerLimit && last.before(w.last) {
			return false
		}
	}
	return !last.before(p.committed) && len(p.awaitedStores()) == 0
}

// follows reports whether the replica may accept the appends of a term's leader. If it was rolled back, it may have
// forgotten a later election, and would give a deposed leader its majority back. So it awaits its witnesses as it
// does before a vote.
func (in *instance) follows(term uint64) bool {
	g := in.group
	g.mu.Lock()
	p := g.probation
	g.mu.Unlock()
	if p == nil {
		return true
	}
	states := in.witnessStates()
	mayWait := !p.founding // a new group must not start late
	g.mu.Lock()
	defer g.mu.Unlock()
	for server, state := range states {
		if mayWait && p.awaits(server, p.witness(server), state) {
			return false
		}
	}
	return states == nil || term >= p.committed.term
}

// abstains reports whether the replica must not campaign, because it may have been rolled back.
func (in *instance) abstains() bool {
	at := in.group.currentPosition()
	index, term := in.disk.log.lastEntry(&at)
	return !in.supports(in.self.Server, entryID{term, index})
}

// superviseProbation asks the witnesses, and ends the probation when it is no longer needed.
func (s *supervisor) superviseProbation(in *instance) (needsTick bool) {
	states := in.witnessStates()
	hasLeader := in.leader() != Member{}
	if states == nil || s.Current() && s.currentPosition().term == in.raft().CurrentTerm() {
		s.endProbation()
		return false
	}
	now, waiting := time.Now(), false
	var due []string
	s.mu.Lock()
	for server, state := range states {
		w := s.probation.witnesses[server]
		if state != reachable {
			w.upSince = time.Time{}
		} else if w.upSince.IsZero() {
			w.upSince = now
		}
		waiting = waiting || s.probation.awaits(server, w, state)
		if state == reachable && w.isDue(now, hasLeader) {
			w.asked = now
			w.open = true
			due = append(due, server)
		}
	}
	stores, leaderless := s.probation.awaitedStores(), now.Sub(s.leaderLost)
	s.mu.Unlock()
	if len(stores) > 0 && !hasLeader && !s.awaitedStores && leaderless > refusalWait {
		s.awaitedStores = true
		reason := recovery.WhilePutBack(stores)
		s.logger.Warn("Replica does not vote", "reason", reason.Error())
	}
	for _, server := range due {
		probe := s.describe(in.disk) // so that a server that is on probation too need not ask back
		probe.kind = kindProbe
		s.call(in.disk, Member{Server: server}, probe, callTicks, func(answer *frame) { s.noteAnswer(server, answer) })
	}
	if s.awaitedWitness && !waiting && !hasLeader {
		s.announce() // a candidate that was refused asks again
	}
	s.awaitedWitness = waiting
	return true
}

// isDue reports whether to ask a witness now. Without a leader it is asked again, since it may stop being a candidate.
func (w *witness) isDue(now time.Time, hasLeader bool) bool {
	switch {
	case w.open:
		return false
	case w.described.IsZero() && now.Sub(w.upSince) < refusalWait:
		return now.Sub(w.asked) >= tickInterval/2
	}
	return (!hasLeader || w.described.IsZero()) && now.Sub(w.asked) >= surveyInterval
}

// noteAnswer records a witness's answer to a probe, which is nil if there was none.
func (g *Group) noteAnswer(server string, answer *frame) {
	if answer != nil && len(answer.position) > 0 {
		g.noteDescription(server, answer)
	}
	generation := g.disk.Load().vote.get().generation
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.probation == nil {
		return
	}
	w := g.probation.witness(server)
	w.open = false
	if answer == nil || len(answer.position) > 0 {
		return
	}
	w.last = entryID{}
	w.refused = answer.outcome == unavailable && !answer.opening
	if answer.outcome == otherGeneration && answer.generation < generation { // it will discard its state
		w.described = time.Now()
	}
	g.poke()
}

// noteDescription records what a replica of the same generation has said of itself, in a probe or an answer to one.
func (g *Group) noteDescription(server string, f *frame) {
	at, err := decodePosition(f.position)
	if err != nil {
		return
	}
	if in := g.instance.Load(); in != nil {
		in.learnConfirmations(at.confirmed)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.probation
	if p == nil {
		return
	}
	if applied := (entryID{at.term, at.index}); at.index > 0 && p.committed.before(applied) {
		p.committed = applied
		p.members = at.members
	}
	for _, m := range at.members.list {
		p.witness(m.Server)
	}
	w := p.witness(server)
	w.described = time.Now()
	w.setAside = at.state.History == recovery.SetAside
	w.last = entryID{}
	// A log may end with entries that are never committed. Insisting on those is right only if their holder can win.
	if !at.incomplete() && at.members.hasVoter(Member{server, f.from}) {
		w.last = entryID{f.logTerm, f.index}
	}
	g.poke()
}
