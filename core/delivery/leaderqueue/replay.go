package leaderqueue

import (
	"time"

	"github.com/trellismq/trellis/core/delivery/internal/admission"
)

const (
	// maxConfirmation is how long a client waits for a queue to learn whether new interest is that of a leader.
	maxConfirmation = time.Second
	// shortReplay is how long a request waits for the replay after an outage.
	shortReplay = 500 * time.Millisecond
	// freeGrowth is how many bytes clients may add during a replay before they have to let it catch up.
	freeGrowth = 1 << 20
)

// outage keeps the messages in a queue. Interest that may lead to the stream does not end it, because that may belong
// to a deposed leader, or to a subscriber behind a connection without stream marks.
type outage struct {
	interestAt time.Time // when interest was first found, or zero
}

// replay is the sending of a queue to a leader. Clients go on adding messages meanwhile.
type replay struct {
	confirmedAt time.Time // when a leader ended an outage; zero after a planned change
	sent, added int64     // bytes since the first message left
}

// noteOutage records that the stream has no leader.
func (q *Queue) noteOutage() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outage == nil || !q.outage.interestAt.IsZero() {
		q.outage = new(outage)
	}
}

// noteInterest records that the stream may have a leader, and reports whether the messages may be sent.
func (q *Queue) noteInterest() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outage != nil && q.outage.interestAt.IsZero() {
		q.outage.interestAt = q.table.config.Clock.Now()
	}
	return q.outage == nil
}

// confirmLeader ends an outage that has interest if a leader answers, and reports whether one did.
func (q *Queue) confirmLeader() bool {
	q.mu.Lock()
	asked := q.outage
	hasInterest := asked != nil && !asked.interestAt.IsZero()
	q.mu.Unlock()
	if !hasInterest || !q.hasLeader() { // it may wait for an election, so the lock is not held
		return false
	}
	q.table.config.Host.FlushPeers(q.table.ctx) // its subscriptions come on another connection than its answer
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outage == asked { // the answer says nothing about an outage that has begun since
		q.outage = nil
		q.replay = replay{confirmedAt: q.table.config.Clock.Now()}
	}
	return true
}

// Check is for a client that has found interest which may lead to the stream. It lets the queue go on at once, and
// returns its state. It calls beginWait before it may wait for a hold.
func (q *Queue) Check(beginWait func()) admission.Queue {
	if oldest := q.firstWithoutInterest(); oldest != nil {
		beginWait()
		q.seekInterest(oldest)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	now := q.table.config.Clock.Now()
	switch {
	case !q.Busy():
		return admission.Empty
	case q.outage != nil && now.Sub(q.outage.interestAt) < maxConfirmation:
		return admission.Confirming
	case q.outage != nil:
		return admission.Waiting
	}
	q.wake()
	if q.followsOutageLocked() && now.Sub(q.replay.confirmedAt) >= shortReplay {
		return admission.LongReplay
	}
	return admission.Replay
}

func (q *Queue) followsOutageLocked() bool { return !q.replay.confirmedAt.IsZero() }

// firstWithoutInterest returns the oldest message during an outage in which no interest has been found, or else nil.
func (q *Queue) firstWithoutInterest() *Message {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.head == nil || q.outage == nil || !q.outage.interestAt.IsZero() {
		return nil
	}
	return &q.head.message
}

// seekInterest looks for a leader on the subject of the oldest message, since the client's subject may have interest
// that this one lacks.
func (q *Queue) seekInterest(oldest *Message) {
	b := q.table.config.Host.Begin(q.account)
	if b == nil {
		return
	}
	defer b.End()
	if _, leaderless := b.Find(oldest.Subject); !leaderless {
		q.noteInterest()
		q.wake()
	}
}

// CatchingUp returns a function that reports whether a heavy publisher should wait. That holds until the replay has
// sent twice as much as all clients have added so far. So a flood cannot keep the queue from emptying.
func (q *Queue) CatchingUp() func() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	due := 2 * (q.replay.added - freeGrowth)
	return func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.Busy() && q.outage == nil && q.replay.sent < due
	}
}
