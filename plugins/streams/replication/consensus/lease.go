package consensus

import (
	"time"

	"github.com/trellismq/trellis/internal/base/fastpath"
)

// A round that confirms a leader also gives it a short lease. Each follower that agrees promises not to vote, even for
// itself, for Node.promiseTime. Any later leader needs the vote of one of them or of the old leader, so none is elected
// before a promise has run out. The lease is counted from before the question was sent, and lasts half as long.
//
//   - A leadership transfer is an election like any other.
//   - A replica that loads its vote from the store waits as if it had just promised.
//   - The lease ends when the membership changes, because later majorities need not overlap with that of the round.
//   - A follower states its promise in the answer. One that states none gives no lease.
//
// The assumption is that the leader's monotonic clock or its wall clock runs at least half as fast as the monotonic
// clock of a follower, also while the leader is paused. No write depends on it.

// defaultPromiseTime is below the duration of an election, so that it hardly delays one.
const defaultPromiseTime = 4 * time.Millisecond

var leaderLease = fastpath.Enabled("leader-lease")

// HoldsLease reports whether this replica leads, and a recent round shows that no later leader has been elected yet. It
// is a cheaper ConfirmLeadership that relies on clocks, and does not block.
func (g *Group) HoldsLease() bool {
	p := g.currentProposer()
	if p == nil || !leaderLease {
		return false
	}
	p.rounds.mu.Lock()
	l := p.rounds.lease
	p.rounds.mu.Unlock()
	if l.length == 0 {
		return false
	}
	in := p.instance
	running := l.covers(readClocks()) || g.node.mistakes.Has(EndlessLease)
	return running && in.disk.log.latest().index == l.membership && in.leads(p.term)
}

// lease is the time after the start of a round in which no other leader can be elected.
type lease struct {
	start      clocks
	length     time.Duration
	membership uint64 // the index of that of the round
}

// clocks is a reading of both clocks. The monotonic one stops while a machine is suspended, and the wall clock can be
// set back.
type clocks struct {
	monotonic time.Time
	wall      time.Time
}

func readClocks() clocks {
	now := time.Now()
	return clocks{monotonic: now, wall: now.Round(0)}
}

// covers reports whether the lease still runs by both clocks.
func (l lease) covers(now clocks) bool {
	wall := now.wall.Sub(l.start.wall)
	return now.monotonic.Sub(l.start.monotonic) < l.length && wall >= 0 && wall < l.length
}

// encodePromise returns the body of a follower's answer to a round.
func encodePromise(promise time.Duration) []byte {
	return encoder(nil).byte(format).uint(uint64(promise))
}

// decodePromise returns the promise in the body of an answer, but at most limit. It returns 0 for any other body.
func decodePromise(body []byte, limit time.Duration) time.Duration {
	d := newDecoder(body)
	promise := d.uint()
	if d.finish() != nil {
		return 0
	}
	return time.Duration(min(promise, uint64(limit)))
}

// promise holds back the replica's next vote for a while. It reports false if the replica is not in the term.
func (s *voteStore) promise(term uint64, length time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.vote.term != term {
		return false
	}
	s.promisedUntil = time.Now().Add(length)
	return true
}

// awaitPromise waits until the replica may vote. The library stores the new term first, so no promise follows.
func (s *voteStore) awaitPromise() {
	s.mu.Lock()
	until := s.promisedUntil
	s.mu.Unlock()
	if !s.mistakes.Has(VoteDuringLease) {
		time.Sleep(time.Until(until))
	}
}
