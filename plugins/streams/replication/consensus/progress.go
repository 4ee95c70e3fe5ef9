package consensus

import (
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// refusalLimit is how long a member may fail to answer before its leader stops counting on it.
const refusalLimit = 2 * time.Second

// progress is what a leader knows about one follower.
type progress struct {
	term         uint64
	match        uint64 // it has the log up to here
	contact      time.Time
	failingSince time.Time // zero if the last call was answered
	inStepUntil  time.Time // see noteInStep
	complete     bool      // its state is whole
	gone         bool      // its server has a replica with another incarnation
	full         bool      // see Quota
	reading      bool      // it serves reads
	nudged       bool      // it should get an append even if there is no news
}

func (p *progress) current(applied uint64) bool {
	working := p.complete && p.failingSince.IsZero() && p.match > 0
	return working && (p.match+currentLag >= applied || time.Now().Before(p.inStepUntil))
}

// noteInStep records that a follower has accepted an append which left nothing out when it was sent. What the follower
// lacks now is the traffic of one round trip, however many entries that is. So it is current until the next such answer
// is overdue.
func (in *instance) noteInStep(m Member, term uint64, sent time.Time) {
	now := time.Now()
	took := now.Sub(sent)
	in.mu.Lock()
	defer in.mu.Unlock()
	if p := in.progressLocked(m); p.term == term && took <= maxRoundTrip {
		p.inStepUntil = now.Add(2 * took)
	}
}

// progressLocked returns the record of a member in the current term.
func (in *instance) progressLocked(m Member) *progress {
	term, p := in.raft().CurrentTerm(), in.followers[m]
	if p == nil || p.term != term {
		if in.followers == nil {
			in.followers = make(map[Member]*progress)
		}
		p = &progress{term: term}
		in.followers[m] = p
	}
	return p
}

func (in *instance) progressOf(m Member) progress {
	in.mu.Lock()
	defer in.mu.Unlock()
	return *in.progressLocked(m)
}

func (in *instance) forgetProgress(m Member) {
	in.mu.Lock()
	defer in.mu.Unlock()
	delete(in.followers, m)
}

// record notes the answer of a follower, which is nil if there was none.
func (in *instance) record(m Member, term, match uint64, answer *frame) {
	if answer != nil && answer.outcome == delivered && !in.progressOf(m).failingSince.IsZero() {
		in.noteRejoin()
	}
	if in.updateProgress(m, term, match, answer) {
		in.updateMajorityFull()
	}
}

func (in *instance) noteRejoin() {
	if onRejoin := in.group.options.OnRejoin; onRejoin != nil && in.group.currentProposer() != nil {
		onRejoin()
	}
}

// updateProgress applies the answer to a call of a term, which is nil if there was none. If the answer is a success,
// the follower has the log up to match. It reports whether the follower has become full, or no longer is.
func (in *instance) updateProgress(m Member, term, match uint64, answer *frame) (fullChanged bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	p := in.progressLocked(m)
	wasFull := p.full
	switch {
	case p.term != term:
		// The call is from an earlier term, and the follower's log may have been replaced since.
	case answer == nil:
		// Its server is down, or has not answered in time.
		p.noteFailure()
	case answer.outcome == delivered:
		// The replica works, even if it has rejected the entries.
		p.full = answer.full
		p.contact = time.Now()
		p.failingSince = time.Time{}
		p.complete = answer.complete
		p.reading = answer.reading
		if answer.success {
			// A heartbeat succeeds too, with a match of 0.
			p.match = max(p.match, match)
		}
		if in.group.needsTick.Load() {
			// The supervisor waits for something, perhaps for this follower to become current and get its vote.
			in.group.poke()
		}
	case answer.outcome == noRoom:
		// It has refused the entries for its quota, so the leader cannot count on it, but knows why.
		p.full = answer.full
		p.noteFailure()
	case answer.outcome == otherMember:
		// The server has a replica with another incarnation, so this member is gone (invariant 5).
		p.noteFailure()
		if !p.gone {
			p.gone = true
			in.group.poke() // the supervisor replaces the member
		}
	default:
		// The replica is not open, is busy or stopped, has refused this leader, or is of another generation. What is
		// known about its quota stays.
		p.noteFailure()
	}
	return p.full != wasFull
}

// noteFailure keeps the time of the first failure in a row, from which refusalLimit counts.
func (p *progress) noteFailure() {
	if p.failingSince.IsZero() {
		p.failingSince = time.Now()
	}
}

// responsive reports whether a leader can count on a member.
func (in *instance) responsive(m Member) bool {
	if m == in.self {
		return true
	}
	p := in.progressOf(m)
	return in.group.node.Up(m.Server) && !p.gone &&
		(p.failingSince.IsZero() || time.Since(p.failingSince) < refusalLimit)
}

// nudge makes a leader contact the followers on a server, or all of them, at once.
func (in *instance) nudge(server string) {
	in.mu.Lock()
	for m, p := range in.followers {
		if server == "" || m.Server == server {
			p.nudged = true
			if !p.failingSince.IsZero() && server == "" {
				p.failingSince = time.Now()
			}
		}
	}
	in.mu.Unlock()
	in.group.news.notify()
	in.group.reachable.notify()
}

func (in *instance) takeNudge(m Member) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	p := in.progressLocked(m)
	nudged := p.nudged
	p.nudged = false
	return nudged
}

// retained returns up to where the log is held by all members that answer, and by all members. A follower sends no
// entries, but keeps those that it would need as leader. Nothing is kept for a member that refuses entries for lack of
// room: replaying them could take more space than a copy of their result.
func (in *instance) retained() (needed, replicated uint64) {
	needed = math.MaxUint64
	replicated = math.MaxUint64
	leading, members := in.raft().State() == raft.Leader, in.disk.log.latest()
	in.mu.Lock()
	defer in.mu.Unlock()
	if !leading {
		return needed, in.replicated
	}
	for _, m := range members.list {
		if m.Member != in.self {
			p := in.progressLocked(m.Member)
			if p.full && !p.failingSince.IsZero() {
				continue
			}
			replicated = min(replicated, p.match)
			if p.failingSince.IsZero() {
				needed = min(needed, p.match)
			}
		}
	}
	return needed, replicated
}
