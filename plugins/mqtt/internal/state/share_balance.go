package state

import (
	"slices"
	"time"
)

// The consumer of a shared subscription delivers to each server in its queue group, and prefers the near ones, whether
// or not their members have room. So while the members of another server have room, a server that is behind pauses: it
// leaves the queue group until its members have caught up. The servers send each other no messages for that. Each shows
// its state by its subscriptions, which works across routes, gateways and leaf nodes alike. The core reroutes the
// messages that are under way.
//
//	state        messages wait  in the queue group  on roomSubject
//	shareReady   no             yes                 yes
//	shareBusy    yes            yes                 no
//	sharePaused  yes            no                  no
//	shareClosed  no             no                  no
//
//	from          to      when
//	ready         busy    a message finds no member with room
//	busy, paused  ready   no message waits, and a member has room
//	busy          paused  it is not ready for shareStall, no member has room, and another server is on roomSubject
//	paused        busy    a member has room, no server is left in the queue group, or moved messages may be lost
//	any           closed  the last member has left
//
// The waiting messages stay while the members make progress, which keeps their order. Otherwise they go back to the
// consumer, which cannot deliver them to a paused server again.
//
// A server drops a message that it, or each of its members, may not have. A pause would send it the messages of the
// members that may have them. So it first subscribes to selectiveSubject, and stays there until it closes. No server
// pauses then.

// shareState is the state of a shared subscription on this server.
type shareState uint32

const (
	shareReady shareState = iota
	shareBusy
	sharePaused
	shareClosed
)

// isBehind reports whether a message has found no room, and the members have not caught up since.
func (s shareState) isBehind() bool { return s == shareBusy || s == sharePaused }

func (s shareState) isInQueueGroup() bool { return s == shareReady || s == shareBusy }

// shareStall is how long a server is busy before it pauses, and how long its members take no message before the waiting
// ones go back.
const shareStall = time.Second

// selectiveNotice is how long a server returns the messages that it would drop, so that paused servers can resume.
const selectiveNotice = 2 * shareStall

func (g *shareGroup) roomSubject() string      { return g.config.DeliverSubject + ".room" }
func (g *shareGroup) selectiveSubject() string { return g.config.DeliverSubject + ".selective" }
func (g *shareGroup) balancingSubject() string { return g.config.DeliverSubject + ".balancing" }

// enterLocked changes the state, and the subscriptions that show it. closeQueue enters shareClosed.
func (g *shareGroup) enterLocked(next shareState) {
	a, previous := g.account, g.queue.state()
	g.queue.current.Store(uint32(next))
	switch { // as in announceRoom
	case previous.isInQueueGroup() == next.isInQueueGroup():
	case next.isInQueueGroup():
		g.announceBalancing(true)
		_ = a.service.SubscribeTagged(g.tag, a.name, g.config.DeliverSubject, g.config.DeliverGroup)
	default:
		_ = a.service.Unsubscribe(a.name, g.config.DeliverSubject, g.config.DeliverGroup)
		g.announceBalancing(false)
	}
	if (previous == shareReady) != (next == shareReady) {
		g.announceRoom(next == shareReady)
	}
}

// announceBalancing must cover the time in which this server is in the consumer's queue group.
//
// Until 0.14. A server of 0.12 does not pause while a member of that group is missing on balancingSubject.
func (g *shareGroup) announceBalancing(isInGroup bool) {
	a := g.account
	switch { // as in announceRoom
	case a.manager.config.Standalone:
	case isInGroup:
		_ = a.service.SubscribeTagged(tagIgnored, a.name, g.balancingSubject(), g.config.DeliverGroup)
	default:
		_ = a.service.Unsubscribe(a.name, g.balancingSubject(), g.config.DeliverGroup)
	}
}

// mayLoseMovedJobs reports whether another server might drop the messages that a pause sends to it.
func (g *shareGroup) mayLoseMovedJobs() bool {
	return g.account.manager.config.Broker.Listens(g.account.name, g.selectiveSubject(), "")
}

// drop ends the delivery of a message that this server may not have, or adds its return to b if another server may
// still be paused.
func (g *shareGroup) drop(b *batch, ack string, deliveries uint64) {
	mayDrop := g.announceSelective()
	if mayDrop {
		b.publish(ack, ackDone)
	} else {
		b.publish(ack, retryLater(deliveries))
	}
}

// dropJob is drop for one job.
func (g *shareGroup) dropJob(j job) {
	b := newBatch()
	g.drop(b, j.ack, max(j.deliveries, 1))
	g.account.requester.send(b)
}

// announceSelective tells the other servers not to pause until the group closes here. It reports whether they have had
// the time to learn of that.
func (g *shareGroup) announceSelective() (isKnown bool) {
	a := g.account
	if a.manager.config.Standalone {
		return true
	}
	now := a.manager.now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.closed {
		return false
	}
	if g.mu.selectiveAt.IsZero() {
		g.mu.selectiveAt = now
		_ = a.service.SubscribeTagged(tagIgnored, a.name, g.selectiveSubject(), "") // as in announceRoom
	}
	return now.Sub(g.mu.selectiveAt) >= selectiveNotice
}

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

// balanceLocked is the step of a queue that is behind, at each tick. It adds the messages that go back to b.
func (g *shareGroup) balanceLocked(b *batch, now time.Time) {
	q, a := &g.queue, g.account
	config := &a.manager.config
	if config.Standalone || now.Sub(q.busyAt) < shareStall {
		return
	}
	if g.mayLoseMovedJobs() {
		g.enterLocked(shareBusy)
		return
	}
	othersHaveRoom := config.Broker.Listens(a.name, g.roomSubject(), "")
	switch {
	case g.hasRoom(): // that member may not receive the waiting messages, or needs them from the consumer again
		g.enterLocked(shareBusy)
	case q.state() == sharePaused && !config.Broker.Listens(a.name, g.config.DeliverSubject, g.config.DeliverGroup):
		g.enterLocked(shareBusy) // a consumer without subscribers is inactive, and may be deleted
		return
	case q.state() == shareBusy && othersHaveRoom:
		g.enterLocked(sharePaused)
		return // the consumer's server has to learn of it first
	}
	if othersHaveRoom && now.Sub(q.progressAt) >= shareStall {
		q.returnLocked(b, now)
	}
}

// mayReturn reports whether a job may go back to the consumer, which would forget from whom it was withheld. A job
// stays longer after each delivery, since the members with room may lack the permission for it.
func (j job) mayReturn(now time.Time) bool {
	const maxStay = 30 * shareStall
	stay := min(time.Duration(max(j.deliveries, 1)-1)*shareStall, maxStay)
	return j.withheldFrom == nil && j.content != requested && now.Sub(j.since) >= stay
}

// returnLocked gives the later half of the jobs back to the consumer. With all of them, two servers whose members are
// equally slow would hand the same jobs back and forth.
func (q *shareQueue) returnLocked(b *batch, now time.Time) {
	surplus := (len(q.jobs) + 1) / 2
	for i := len(q.jobs) - 1; i >= 0 && surplus > 0; i-- {
		j := &q.jobs[i]
		if !j.mayReturn(now) {
			continue
		}
		b.publish(j.ack, ackRetry)
		if j.content == inMemory {
			q.bytes -= j.size
		}
		j.outgoing = nil
		surplus--
	}
	q.jobs = slices.DeleteFunc(q.jobs, func(j job) bool { return j.outgoing == nil })
}
