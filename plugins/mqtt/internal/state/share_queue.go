package state

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

// A message for which no member on this server has room waits for the first one that gets some. share_balance.go keeps
// such messages from filling the consumer's window while members on other servers are idle.

// shareTick is the time between two looks at the waiting messages.
const shareTick = 50 * time.Millisecond

// job is a message of a shared subscription that no member has yet.
type job struct {
	*outgoing
	deliveries uint64
	since      time.Time // when it has arrived, or was requested
}

// shareQueue is the messages that wait for a member. Its lock precedes Session.mu.
type shareQueue struct {
	// current is a shareState. It changes under the lock, and the timer runs while the queue is behind.
	current atomic.Uint32
	woken   atomic.Bool // a goroutine is about to call dispatchLocked

	mu        sync.Mutex
	jobs      []job // in the order of the stream
	bytes     int   // of those that are in memory
	timer     clock.Timer
	renewedAt time.Time

	reloadedAt time.Time // when a requested message has last come back

	busyAt     time.Time // when the queue has last left shareReady
	progressAt time.Time // when a member has last taken a message, or busyAt
}

func (q *shareQueue) state() shareState { return shareState(q.current.Load()) }

// place gives a message to a member or back to the consumer, or lets it wait. account.flushDirty must follow.
func (g *shareGroup) place(j job) {
	q := &g.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.state() == shareClosed {
		g.account.acknowledge(j.ack, retryLater(1))
		return
	}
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
		q.reloadedAt = j.since
	case isKnown: // its ack wait has ended
	case q.bytes > maxHeldBytes && j.withheldFrom == nil:
		j.evict()
		q.jobs = slices.Insert(q.jobs, at, j)
	default:
		q.jobs = slices.Insert(q.jobs, at, j)
		q.bytes += j.size
	}
	g.dispatchLocked() // a member that has got room while the queue was ready has not woken the group
}

func (g *shareGroup) becomeBusyLocked(now time.Time) {
	q := &g.queue
	if q.state().isBehind() {
		return
	}
	g.enterLocked(shareBusy)
	q.busyAt = now
	q.renewedAt = now
	g.noteProgressLocked()
	g.armLocked()
}

func (g *shareGroup) noteProgressLocked() {
	if q := &g.queue; q.state().isBehind() {
		q.progressAt = g.account.manager.now()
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
	if !q.state().isBehind() {
		return
	}
	for at := 0; g.hasRoom(); {
		switch {
		case len(q.jobs) == 0:
			q.jobs = nil
			g.enterLocked(shareReady)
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
	if !q.state().isBehind() {
		return
	}
	b := newBatch()
	g.balanceLocked(b, now)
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
	q, timeout := &g.queue, reloadTimeout
	if g.deliversElsewhereLocked() {
		timeout = shareTick
	}
	if now.Sub(q.reloadedAt) < timeout { // the others may follow on a slow connection
		return
	}
	isOverdue := func(j job) bool { return j.content == requested && now.Sub(j.since) >= timeout }
	if at := slices.IndexFunc(q.jobs, isOverdue); at >= 0 && timeout == reloadTimeout {
		go g.forgetSettled(q.jobs[at].origin)
	}
	q.jobs = slices.DeleteFunc(q.jobs, isOverdue)
}

// forgetSettled gives up the places of the messages without content that the consumer no longer has. After a purge,
// each request for those would cost a reloadTimeout. It blocks.
func (g *shareGroup) forgetSettled(overdue origin) {
	floor, _ := g.account.whereabouts(overdue)
	q := &g.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	q.jobs = slices.DeleteFunc(q.jobs, func(j job) bool { return j.content != inMemory && j.origin.seq <= floor })
}

// deliversElsewhereLocked reports whether the consumer may give a message to another server.
func (g *shareGroup) deliversElsewhereLocked() bool {
	routing := g.account.routing
	return g.queue.state() == sharePaused ||
		routing != nil && routing.QueueSize(g.config.DeliverSubject, g.config.DeliverGroup) > 1
}

// openQueue starts the deliveries of a new group.
func (g *shareGroup) openQueue() (err error) {
	g.queue.mu.Lock()
	defer g.queue.mu.Unlock()
	g.announceBalancing(true)
	g.tag, err = g.account.listen(g.config.DeliverSubject, g.config.DeliverGroup, g)
	g.announceRoom(true)
	return err
}

// closeQueue ends the deliveries of a group whose last member has left. The caller gives the waiting messages back to
// the consumer.
func (g *shareGroup) closeQueue() (waiting []job) {
	q := &g.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	q.current.Store(uint32(shareClosed))
	g.account.unlisten(g.tag, g.config.DeliverSubject, g.config.DeliverGroup)
	g.announceBalancing(false)
	g.announceRoom(false)
	g.account.manager.wheel.Stop(&q.timer)
	waiting = q.jobs
	q.jobs = nil
	return waiting
}
