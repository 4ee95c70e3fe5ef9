package consumer

import (
	"errors"
	"runtime"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/selector"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// assignFunc reads up to limit messages from the stream and addresses each to a client.
type assignFunc func(limit int, now int64)

// step handles what is due, delivers messages with assign and arms the timer. It reports whether clients want more
// messages.
func (c *Consumer) step(assign assignFunc) (starved bool) {
	if c.unstarted { // the engine may not have the stream's retention yet
		return false
	}
	now := c.env.Now()
	if c.timerAt <= now {
		c.timerAt = nanotime.Never
	}
	if c.pausedUntil != 0 && !c.paused(now) {
		c.pausedUntil = 0
		c.advisePause(c.Config().PauseUntil)
	}
	next := min(c.demand.Tick(now), c.deadLetters.Load().tick(now), c.renewAside(now))
	if c.selector != nil {
		c.selector.BeginStep()
	}
	if f := c.activeForwarder(); f != nil {
		starved = f.step(now)
	} else {
		starved = c.fillOutbox(assign, now)
	}
	if c.selector != nil {
		c.selector.EndFetch()
	}
	c.flushOutbox()
	c.engine.Release(&c.out.Page)
	if !c.awaitsBuffer {
		c.buffer.Release()
	}
	if c.stopped {
		return false
	}
	if c.pull != nil {
		next = min(next, c.pull.Deadline()) // a delivery may have pinned a client
	}
	if c.pausedUntil != 0 {
		next = min(next, c.env.FromWall(c.pausedUntil))
	}
	if inactiveAt := max(c.inactiveAt(now), c.retryAt); inactiveAt <= now {
		c.set.deleteInactive(c)
	} else {
		next = min(next, inactiveAt)
	}
	c.wakeAt(next)
	return starved
}

// fillOutbox assigns as many messages as the clients want, and reports whether new messages should wake the consumer.
func (c *Consumer) fillOutbox(assign assignFunc, now int64) (starved bool) {
	c.unserved = 0
	c.awaitsBuffer = false
	wanted := c.demand.Wanted()
	switch {
	case wanted > 0 && c.demand.Aside().Waiting() > 0:
		c.assignWithAside(assign, wanted, now)
		starved = true
	case wanted > 0:
		assign(wanted, now)
		starved = true
	default:
		c.demand.CaughtUp()
		if starved = c.demand.AwaitsBacklog(); starved {
			c.engine.Await()
			if c.demand.Wanted() > 0 { // the backlog reached its threshold just before Await
				c.wake(time.Time{})
			}
		}
	}
	if wanted == 0 || c.pull != nil && c.pull.Waiting() == 0 {
		c.engine.Halt()
	}
	return starved
}

// pageSize is the number of bytes after which stores end a read.
const pageSize = 1 << 20

// backlogPause is how long a consumer waits for the deliver transforms of its account to catch up.
const backlogPause = 2 * time.Millisecond

// assign is the assignFunc that fetches one page.
func (c *Consumer) assign(limit int, now int64) {
	if !c.mayFetch(now) {
		return
	}
	if c.selector != nil {
		defer c.selector.Forget()
	}
	page := &c.out.Page
	if !c.fetch(limit, page, now) {
		return
	}
	if len(page.Deliveries) > 0 {
		c.commitTime = time.Duration(c.env.Now() - now)
	}
	c.returnUnassigned(c.assignDeliveries(page.Deliveries, now))
	c.endPage(page, now)
}

// mayFetch reports whether the consumer may read messages now. If not, something wakes it later.
func (c *Consumer) mayFetch(now int64) bool {
	if c.set.suspended.Load() {
		return false
	}
	if c.selector != nil && c.selector.Waiting() {
		return false
	}
	if contract.Of(c.env.Broker).Transforms().BacklogCongested(c.env.Account) {
		c.wakeAt(now + int64(backlogPause))
		return false
	}
	return true
}

// fetch fills a page, and reports whether that has succeeded.
func (c *Consumer) fetch(limit int, page *engine.Page, now int64) bool {
	page.Tentative = true
	err := c.fetchAtPace(limit, page)
	switch {
	case err == nil:
		return true
	case errors.Is(err, selector.ErrWaiting):
	case errors.Is(err, budget.ErrBuffersFull):
		c.awaitsBuffer = true
	case errors.Is(err, errDownloading):
		c.wake(time.Time{})
	case c.activeForwarder() != nil:
		c.activeForwarder().fetchFailed(err, now)
	case c.selector != nil || errors.Is(err, engine.ErrUnreadable):
		c.stall(err, now)
	}
	return false
}

// assignDeliveries addresses deliveries to clients in order, and returns the rest that no client can take.
func (c *Consumer) assignDeliveries(deliveries []engine.Delivery, now int64) (unassigned []engine.Delivery) {
	assign := c.assignOne
	if c.selector != nil {
		assign, c.stalled = c.assignSelected, false
	}
	if len(deliveries) > 0 {
		c.deliveredAt = now
		c.set.noteRemaining(deliveries[len(deliveries)-1].Remaining, now)
	}
	if c.pull != nil && c.env.Broker.MayWithhold() {
		c.pull.ExpectWithheld()
	}
	for i := range deliveries {
		d := &deliveries[i]
		d.Header = c.env.ReadHeader(d.Subject, d.Header)
		if !assign(d, now) {
			return deliveries[i:]
		}
	}
	return nil
}

// endPage schedules another step if the stream has more messages, and otherwise tells the clients that it has none.
func (c *Consumer) endPage(page *engine.Page, now int64) {
	c.hasBacklog = page.More
	if !page.More {
		c.demand.CaughtUp()
		if c.selector != nil && c.selector.Keyed() && c.engine.HeldBackByBudget() {
			c.wakeAt(now + int64(failurePause))
		}
		return
	}
	c.wake(time.Time{})
	if c.selector != nil && len(page.Deliveries) == 0 {
		runtime.Gosched() // a long search must not keep others from the processor
	}
}

// assignOne addresses a message to a client, and reports whether one could take it.
func (c *Consumer) assignOne(d *engine.Delivery, now int64) bool {
	if !c.demand.Assign(c.out.Format(d, c.ackPrefix(), c.Config().HeadersOnly), d, now) {
		return false
	}
	if c.failed.used.Load() { // a postponed message comes again as its first attempt
		c.failed.redelivered(d.Seq, d.Position)
	}
	if d.Attempts >= loopDeliveries {
		c.withoutLoop.Store(false)
	}
	if c.belowAckLimit.Load() {
		c.belowAckLimit.Store(false)
	}
	return true
}

// returnUnassigned gives the engine back messages that no client could take. First deliveries go back first and in a
// call of their own, so that they count as never delivered.
func (c *Consumer) returnUnassigned(deliveries []engine.Delivery) {
	if len(deliveries) == 0 {
		return
	}
	seqs := make([]uint64, len(deliveries))
	redeliveries := 0
	for i := range deliveries {
		seqs[i] = deliveries[i].Seq
		if deliveries[i].Attempts > 1 {
			redeliveries = i + 1
		}
	}
	c.engine.Return(seqs[redeliveries:])
	if redeliveries > 0 {
		c.engine.Return(seqs[:redeliveries])
	}
}

// flushOutbox sends the outbox and gives the engine back the messages that reached no subscriber.
func (c *Consumer) flushOutbox() { c.returnMissed(c.sendOutbox()) }

// sendOutbox sends and empties the outbox. It returns the sequences of the messages that reached no subscriber.
func (c *Consumer) sendOutbox() (missed []uint64) {
	if len(c.out.Messages) == 0 {
		return nil
	}
	c.sendAtPace()
	for i, seq := range c.out.Seqs {
		if m := &c.out.Messages[i]; seq != 0 && !m.Reached {
			missed = append(missed, seq)
			c.demand.Undeliverable(m.To)
		}
	}
	c.out.Reset()
	return missed
}

func (c *Consumer) returnMissed(seqs []uint64) {
	if len(seqs) > 0 {
		c.engine.Return(seqs)
	}
}

// wakeAt arms the timer, unless it fires earlier anyway.
func (c *Consumer) wakeAt(t int64) {
	if t >= c.timerAt {
		return
	}
	c.timerAt = t
	c.env.Wheel.Arm(&c.timer, time.Duration(t-c.env.Now()), c.wake)
}

// inactiveAt returns when the consumer is to be deleted for inactivity, or nanotime.Never. A bound subscriber, a
// waiting pull request, a running ack wait and forwarding all count as activity.
func (c *Consumer) inactiveAt(now int64) int64 {
	threshold := c.Config().InactiveThreshold
	if threshold == 0 || c.activeForwarder() != nil {
		return nanotime.Never
	}
	activeAt := max(c.activeAt.Load(), c.deliveredAt, c.keptUntil.Load())
	if c.push != nil {
		if c.push.Bound() {
			return nanotime.Never
		}
		return nanotime.Add(activeAt, threshold)
	}
	deadline := nanotime.Add(max(activeAt, c.pull.LastExpiry()), threshold)
	if deadline > now {
		return deadline
	}
	if c.pull.Prune(); c.pull.Waiting() > 0 {
		return nanotime.Add(now, threshold)
	}
	c.awaitsAcks.Store(true) // before the state is read, so that no later acknowledgement goes unnoticed
	state := c.engine.State()
	if !state.Patience.IsZero() && state.Pending > state.Aside {
		deadline = max(deadline, nanotime.Add(c.env.FromWall(nanotime.From(state.Patience)), threshold))
	}
	// The engine reports only running ack waits, but the threshold also counts from the end of an expired one.
	if ended := nanotime.Add(c.deliveredAt, c.Config().AckWait); state.Queued > 0 && ended <= now {
		deadline = max(deadline, nanotime.Add(ended, threshold))
	}
	return deadline
}
