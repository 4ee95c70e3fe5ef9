package consensus

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// A leader confirms its leadership as in Raft's ReadIndex: if a majority is still in its term after a request has
// arrived, no later leader was elected before that. The question is a probe with a term, which a follower answers from
// memory. Versions that do not know it answer as to any probe, and the leader then commits an empty step instead.

// roundInterval is how long a request waits for the round in progress before the next one starts anyway, and how long a
// round waits for the followers that were quickest before it asks all. It affects only latency.
const roundInterval = 5 * time.Millisecond

// ConfirmLeadership finds out, normally without a write, whether this replica still leads. Concurrent calls share a
// round trip to a majority. It does not block.
//
// If it returns an error, done is not called. Otherwise done is called once: with nil if the replica has led at some
// time after the call; with ErrNotLeader if no later step is stored either; or with ErrUnknown. Unlike a step, it may
// be done before earlier steps are. The other rules of SubmitStep apply, but done may be called before it returns.
func (g *Group) ConfirmLeadership(done func(error)) error {
	g.mu.Lock()
	p := g.writableLocked()
	// An entry that is yet to be proposed confirms the leadership at no further cost.
	needsRound := p != nil && len(p.waiting) == 0 && !p.paused
	if p != nil && !needsRound {
		g.addStepLocked(p, emptyStep(done))
	}
	g.mu.Unlock()
	if p == nil {
		return ErrNotLeader
	}
	if needsRound {
		p.rounds.add(p, done)
	}
	return nil
}

func emptyStep(done func(error)) step {
	return step{durability: storage.Deferred, size: encodedSize(nil), done: done}
}

// rounds holds the requests for a confirmation in one leader epoch. Its lock is taken after Group.mu.
type rounds struct {
	mu       sync.Mutex
	requests []roundRequest // oldest first
	latest   *round         // nil before the first
	quickest []Member       // the followers that completed the last majority
	lease    lease          // of the last round that found a majority
	timer    *time.Timer
	armed    bool
	ended    bool // the leader epoch
}

// roundRequest is satisfied by the round with its number, or any later one.
type roundRequest struct {
	number uint64
	done   func(error)
}

// round is one question to some followers. rounds.mu guards open, agreed and promise.
type round struct {
	number  uint64
	members membership
	asked   []Member
	toAll   bool
	open    int // unanswered probes
	agreed  []Member
	start   clocks
	promise time.Duration // the shortest of those who agreed
}

func (rs *rounds) nextNumberLocked() uint64 {
	if rs.latest == nil {
		return 1
	}
	return rs.latest.number + 1
}

func (rs *rounds) add(p *proposer, done func(error)) {
	rs.mu.Lock()
	if rs.ended {
		rs.mu.Unlock()
		done(ErrNotLeader)
		return
	}
	idle := len(rs.requests) == 0
	rs.requests = append(rs.requests, roundRequest{rs.nextNumberLocked(), done})
	rs.armLocked(p)
	rs.mu.Unlock()
	if idle {
		rs.start(p, false)
	}
}

// armLocked starts the timer. It is never stopped, which would cost more than letting it fire.
func (rs *rounds) armLocked(p *proposer) {
	switch {
	case rs.armed:
	case rs.timer == nil:
		rs.timer = time.AfterFunc(roundInterval, func() { rs.hasten(p) })
	default:
		rs.timer.Reset(roundInterval)
	}
	rs.armed = true
}

// hasten asks all followers, unless they have been asked for every request.
func (rs *rounds) hasten(p *proposer) {
	rs.mu.Lock()
	rs.armed = false
	n := len(rs.requests)
	due := n > 0 && (rs.requests[n-1].number == rs.nextNumberLocked() || !rs.latest.toAll)
	rs.mu.Unlock()
	if due {
		rs.start(p, true)
	}
}

// start begins a round. Unless toAll is set, it asks only the quickest followers if those make a majority.
func (rs *rounds) start(p *proposer, toAll bool) {
	in := p.instance
	rs.mu.Lock()
	r := &round{
		number: rs.nextNumberLocked(), members: in.disk.log.latest(), asked: rs.quickest,
		start: readClocks(), promise: in.group.node.promiseTime,
	}
	r.toAll = toAll || !r.hasMajority(in.self, r.asked)
	if r.toAll {
		r.asked = nil
		for _, m := range r.members.list {
			if m.voter && m.Member != in.self {
				r.asked = append(r.asked, m.Member)
			}
		}
	} else {
		rs.armLocked(p)
	}
	r.open = len(r.asked)
	rs.latest = r
	rs.mu.Unlock()
	if len(r.asked) == 0 || in.group.node.mistakes.Has(ConfirmWithoutMajority) {
		rs.finish(p, r, true)
		return
	}
	for _, m := range r.asked {
		in.group.call(in.disk, m, &frame{kind: kindProbe, term: p.term}, callTicks, func(answer *frame) {
			rs.record(p, r, m, answer)
		})
	}
}

func (r *round) hasMajority(self Member, followers []Member) bool {
	return r.members.hasQuorum(func(m Member) bool { return m == self || slices.Contains(followers, m) })
}

// record notes the answer of a follower, which is nil if there is none, and finishes the round if that decides it.
func (rs *rounds) record(p *proposer, r *round, m Member, answer *frame) {
	self := p.instance.self
	rs.mu.Lock()
	if r.open == 0 {
		rs.mu.Unlock()
		return
	}
	r.open--
	if answer != nil && answer.outcome == delivered && answer.success {
		r.agreed = append(r.agreed, m)
		r.promise = decodePromise(answer.body, r.promise)
	}
	confirmed := r.hasMajority(self, r.agreed)
	if confirmed {
		r.open = 0
		rs.quickest = r.agreed
		rs.lease = lease{start: r.start, length: r.promise / 2, membership: r.members.index}
	} else if r.open == 0 {
		rs.quickest = nil
	}
	decided := r.open == 0
	rs.mu.Unlock()
	if decided {
		rs.finish(p, r, confirmed)
	}
}

// finish completes the requests that a round decides, and starts the next round if others wait for one. The leader's
// own part of the majority is checked last, since a term never falls.
func (rs *rounds) finish(p *proposer, r *round, confirmed bool) {
	decides := confirmed || r.toAll
	rs.mu.Lock()
	n := 0
	for decides && n < len(rs.requests) && rs.requests[n].number <= r.number {
		n++
	}
	decided := rs.requests[:n:n]
	rs.requests = rs.requests[n:]
	more := len(rs.requests) > 0 && rs.latest == r
	if len(rs.requests) == 0 {
		rs.requests = nil
	}
	rs.mu.Unlock()
	if more {
		rs.start(p, false)
	}
	if confirmed && p.instance.leads(p.term) {
		finishRequests(decided, nil)
	} else if len(decided) > 0 {
		p.instance.group.confirmByCommit(p, decided)
	}
}

// confirmByCommit decides requests by an empty step. If the leadership is lost, that ends it in the usual way.
func (g *Group) confirmByCommit(p *proposer, requests []roundRequest) {
	done := func(err error) { finishRequests(requests, err) }
	g.mu.Lock()
	leads := g.proposer == p
	if leads {
		g.addStepLocked(p, emptyStep(done))
	}
	g.mu.Unlock()
	if !leads {
		done(ErrUnknown)
	}
}

// end returns the open requests, and refuses further ones.
func (rs *rounds) end() []roundRequest {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	open := rs.requests
	rs.requests = nil
	rs.ended = true
	return open
}

// finishRequests reports any failure as ErrUnknown, because steps that were submitted later may be committed.
func finishRequests(requests []roundRequest, err error) {
	if err != nil {
		err = fmt.Errorf("%w: the leadership was not confirmed", ErrUnknown)
	}
	for _, request := range requests {
		request.done(err)
	}
}

// answerRound tells a leader whether this replica is still in its term, and if so promises to delay its next vote. One
// on probation may have forgotten a vote.
func (in *instance) answerRound(r request, term uint64) {
	g := in.group
	g.mu.Lock()
	trusted := g.probation == nil && g.missing.Member != in.self
	g.mu.Unlock()
	answer := &frame{term: in.raft().CurrentTerm()}
	if trusted && answer.term == term {
		answer.success = in.disk.vote.promise(term, g.node.promiseTime)
	}
	if answer.success {
		answer.body = encodePromise(g.node.promiseTime)
	}
	in.answer(r, answer)
}
