package state

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

// A message for which no member on this server has room waits for the first one that gets some. The consumer knows
// nothing of that, and goes on delivering to each server that has members. So a server whose members have room
// subscribes to the group's roomSubject, and while one does, a server whose members have stalled gives its waiting
// messages back to the consumer. They then arrive behind later ones, so they stay while the members make progress.

const (
	// shareTick is the time between two looks at the waiting messages.
	shareTick = 50 * time.Millisecond
	// shareStall is how long the members on a server take no message before the waiting ones are given back.
	shareStall = time.Second
	// promptReturns is how often a message is given back without a stay. After that it stays longer each time, since
	// the members with room may lack the permission for it.
	promptReturns = 32
	// If all messages that were given back arrive here again, the consumer prefers this server to the one with room, as
	// it does across a leaf node connection. Then only probeReturns are given back, after a pause that doubles.
	probeReturns     = 8
	maxReturnBackoff = 2 * time.Second
)

// job is a message of a shared subscription that no member has yet.
type job struct {
	*outgoing
	deliveries uint64
	since      time.Time // when it has arrived, or was requested
}

// shareQueue is the messages that wait for a member. Its lock precedes Session.mu.
type shareQueue struct {
	// busy is set when a message finds no room, and cleared when none waits and a member has room. It changes under
	// the lock, and the timer runs while it is set.
	busy  atomic.Bool
	woken atomic.Bool // a goroutine is about to call dispatchLocked

	mu        sync.Mutex
	jobs      []job // in the order of the stream
	bytes     int   // of those that are in memory
	closed    bool
	timer     clock.Timer
	renewedAt time.Time

	progressAt time.Time // when a member has last taken a message, or busy was set
	returns    returnRound
}

// returnRound is the jobs that one tick has given back.
type returnRound struct {
	at      time.Time
	away    map[origin]struct{} // those that have not arrived here again; nil before the first round
	backoff time.Duration       // 0 unless all jobs of the round before have come back
}

func (g *shareGroup) roomSubject() string { return g.config.DeliverSubject + ".room" }

func (g *shareGroup) announceRoom(hasRoom bool) {
	a := g.account
	switch { // these fail only if the account or the service is gone
	case a.manager.config.Standalone:
	case hasRoom:
		_ = a.service.SubscribeTagged(tagIgnored, a.name, g.roomSubject(), "")
	default:
		_ = a.service.Unsubscribe(a.name, g.roomSubject(), "")
	}
}

// othersHaveRoom is for a group that is busy.
func (g *shareGroup) othersHaveRoom() bool {
	config := &g.account.manager.config
	return !config.Standalone && config.Broker.Listens(g.account.name, g.roomSubject(), "")
}

// isStalledLocked is for a queue that is busy.
func (q *shareQueue) isStalledLocked(now time.Time) bool { return now.Sub(q.progressAt) >= shareStall }

// passesOnLocked reports whether a job that has just arrived need not wait for a tick to be given back.
func (q *shareQueue) passesOnLocked(j job) bool {
	return j.deliveries == 1 && q.isStalledLocked(j.since) && q.returns.backoff == 0 && j.mayReturn(j.since)
}

// mayReturn reports whether a job may go back to the consumer, which would forget from whom it was withheld.
func (j job) mayReturn(now time.Time) bool {
	stay := time.Duration(max(j.deliveries, promptReturns)-promptReturns) * shareTick
	return j.withheldFrom == nil && j.content != requested && now.Sub(j.since) >= stay
}

// place gives a message to a member or back to the consumer, or lets it wait. account.flushDirty must follow.
func (g *shareGroup) place(j job) {
	q := &g.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		g.account.acknowledge(j.ack, retryLater(1))
		return
	}
	delete(q.returns.away, j.origin)
	if len(q.jobs) == 0 {
		taken := g.offer(j)
		if taken {
			g.noteProgressLocked()
			return
		}
	}
	j.since = g.account.manager.now()
	g.becomeBusyLocked(j.since)
	at, isKnown := slices.BinarySearchFunc(q.jobs, j.origin, func(other job, o origin) int {
		return cmp.Or(cmp.Compare(other.origin.seq, o.seq), cmp.Compare(other.origin.storedAt, o.storedAt))
	})
	switch {
	case isKnown && q.jobs[at].content == requested:
		q.jobs[at] = j
		q.bytes += j.size
	case isKnown: // its ack wait has ended
	case q.passesOnLocked(j) && g.othersHaveRoom():
		g.account.acknowledge(j.ack, ackRetry)
	case q.bytes > maxHeldBytes && j.withheldFrom == nil:
		j.evict()
		q.jobs = slices.Insert(q.jobs, at, j)
	default:
		q.jobs = slices.Insert(q.jobs, at, j)
		q.bytes += j.size
	}
	g.dispatchLocked() // a member that has got room before busy was set has not woken the group
}

func (g *shareGroup) becomeBusyLocked(now time.Time) {
	q := &g.queue
	if q.busy.Load() {
		return
	}
	q.busy.Store(true)
	q.renewedAt = now
	g.noteProgressLocked()
	g.announceRoom(false)
	g.armLocked()
}

func (g *shareGroup) noteProgressLocked() {
	if q := &g.queue; q.busy.Load() {
		q.progressAt = g.account.manager.now()
		q.returns = returnRound{}
	}
}

func (g *shareGroup) armLocked() {
	g.account.manager.wheel.Arm(&g.queue.timer, shareTick, func(time.Time) { go g.tick() })
}

// wake offers the waiting messages in the background. The caller may hold Session.mu.
func (g *shareGroup) wake() {
	q := &g.queue
	wasWoken := q.woken.Swap(true)
	if wasWoken {
		return
	}
	go func() {
		defer g.account.flushDirty()
		q.mu.Lock()
		defer q.mu.Unlock()
		q.woken.Store(false)
		g.dispatchLocked()
	}()
}

// dispatchLocked offers the waiting messages in order, while a member has room.
func (g *shareGroup) dispatchLocked() {
	q := &g.queue
	if q.closed || !q.busy.Load() {
		return
	}
	for at := 0; g.hasRoom(); {
		switch {
		case len(q.jobs) == 0:
			q.jobs = nil
			q.busy.Store(false)
			g.announceRoom(true)
			return
		case at == len(q.jobs), q.jobs[at].content == requested:
			return
		case q.jobs[at].content == evicted:
			g.reloadLocked(q.jobs[at:])
			return
		}
		taken := g.offer(q.jobs[at])
		if taken {
			q.removeLocked(at)
			g.noteProgressLocked()
		} else { // it is not for the members that have room
			at++
		}
	}
}

// removeLocked removes a job that was in memory.
func (q *shareQueue) removeLocked(at int) {
	q.bytes -= q.jobs[at].size
	copy(q.jobs[1:], q.jobs[:at]) // it is nearly always the first
	q.jobs[0] = job{}
	q.jobs = q.jobs[1:]
}

// reloadLocked requests the first of some jobs from the consumer.
func (g *shareGroup) reloadLocked(jobs []job) {
	b, now := newBatch(), g.account.manager.now()
	for i, size := 0, 0; i < len(jobs) && size < reloadBytes; i++ {
		j := &jobs[i]
		size += j.size
		if j.content == evicted {
			j.content = requested
			j.since = now
			b.publish(j.ack, ackRetry)
		}
	}
	g.account.requester.send(b)
}

// tick also serves the members with QoS 0, which get room without any packet.
func (g *shareGroup) tick() {
	q := &g.queue
	defer g.account.flushDirty()
	q.mu.Lock()
	defer q.mu.Unlock()
	now := g.account.manager.now()
	g.forgetRequestedLocked(now)
	g.dispatchLocked()
	if q.closed || !q.busy.Load() {
		return
	}
	b := newBatch()
	if q.isStalledLocked(now) && now.Sub(q.returns.at) >= q.returns.backoff && g.othersHaveRoom() {
		q.returnLocked(b, now)
	}
	ackWait := cmp.Or(time.Duration(g.ackWait.Load()), g.config.AckWait)
	if now.Sub(q.renewedAt) >= ackWait/3 {
		q.renewedAt = now
		for _, j := range q.jobs {
			b.publish(j.ack, ackProgress)
		}
	}
	g.account.requester.send(b)
	g.armLocked()
}

// forgetRequestedLocked gives up the places of the messages that have not come back, because they have left the stream
// or gone to another server. One that is only late loses nothing but its turn.
func (g *shareGroup) forgetRequestedLocked(now time.Time) {
	q, timeout := &g.queue, shareTick
	if g.account.manager.config.Standalone {
		timeout = reloadTimeout
	}
	isOverdue := func(j job) bool { return j.content == requested && now.Sub(j.since) >= timeout }
	q.jobs = slices.DeleteFunc(q.jobs, isOverdue)
}

// returnLocked gives the later half of the jobs back to the consumer. With all of them, two servers whose members are
// equally fast would hand the same jobs back and forth.
func (q *shareQueue) returnLocked(b *batch, now time.Time) {
	surplus := (len(q.jobs) + 1) / 2
	round := returnRound{at: now, away: make(map[origin]struct{})}
	if q.returns.away != nil && len(q.returns.away) == 0 {
		round.backoff = min(max(2*q.returns.backoff, shareTick), maxReturnBackoff)
		surplus = min(surplus, probeReturns)
	}
	for i := len(q.jobs) - 1; i >= 0 && surplus > 0; i-- {
		j := &q.jobs[i]
		if !j.mayReturn(now) {
			continue
		}
		b.publish(j.ack, ackRetry)
		if j.content == inMemory {
			q.bytes -= j.size
		}
		round.away[j.origin] = struct{}{}
		j.outgoing = nil
		surplus--
	}
	if len(round.away) > 0 {
		q.returns = round
	}
	q.jobs = slices.DeleteFunc(q.jobs, func(j job) bool { return j.outgoing == nil })
}

// closeQueue returns the waiting messages of a group whose last member has left.
func (g *shareGroup) closeQueue() {
	q := &g.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	g.announceRoom(false)
	g.account.manager.wheel.Stop(&q.timer)
	b := newBatch()
	for _, j := range q.jobs {
		b.publish(j.ack, ackRetry)
	}
	q.jobs = nil
	g.account.requester.send(b)
}
