package delivery

import (
	"fmt"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/core/delivery/internal/admission"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// gate finds the facts for package admission, and carries out its decisions for one source.
type gate struct {
	from      *profile
	batch     *sourceBatch
	builder   *entryBuilder
	deliverer *deliverer
	output    *output
	splitter  *splitter

	holdBudget hold.Budget // limits the waits for holds of leaf clusters
	waited     leaderqueue.Wait
	period     uint64 // of the queue that took the source's latest message; see [leaderqueue.Queue.BusyPeriod]
	queued     int64  // bytes since the source last let a replay catch up
}

// needsAdmission reports whether the subject is held, or its stream has no leader or a queue. Every publish asks.
func (e *matchEntry) needsAdmission() bool {
	return e.hold != nil || e.stream != nil && (e.lacksLeader() || e.stream.Queue.Busy())
}

// lacksLeader reports whether the queue of the entry's stream has to keep its messages.
func (e *matchEntry) lacksLeader() bool { return e.leaderless || e.stopped }

// admit returns the entry with which to deliver m to all receivers. If that is nil, m has been dealt with, and accepted
// says whether anyone has taken it.
func (g *gate) admit(e *matchEntry, m *Message) (next *matchEntry, accepted bool) {
	if g.splitter.current != nil && e.stream != nil && g.from.canWait() {
		return g.admitPart(e, m)
	}
	return g.decide(e, m)
}

// decide is admit for a message, or a part, that need not follow earlier parts.
func (g *gate) decide(e *matchEntry, m *Message) (next *matchEntry, accepted bool) {
	f := g.facts(e, m, g.holdOf(e))
	for {
		switch admission.Decide(f) {
		case admission.Send:
			return e, false
		case admission.SkipStream:
			return nil, g.deliverWithoutStream(e, m)
		case admission.Drop:
			g.reportDropped(e)
			return e, false
		case admission.DropBehindQueue:
			g.reportDropped(e)
			return nil, g.deliverWithoutStream(e, m)
		case admission.Refuse:
			return nil, false
		case admission.Decline:
			return g.decline(e, m)
		case admission.Enqueue:
			inOutage := e.lacksLeader() && e.hold == nil // a planned change needs no confirmation of its leader
			if f.Split {
				g.setAside(e, m, inOutage)
				return nil, g.deliverWithoutStream(e, m)
			}
			q := e.stream.Queue
			f.NoRoom = !g.enqueue(q, m.queued(g.batch.generation), inOutage)
			if !f.NoRoom {
				accepted = g.deliverWithoutStream(e, m)
				g.yieldToReplay(q)
				return nil, accepted || len(m.Reply) > 0 // a requester must not hear of "no responders"
			}
		case admission.Defer:
			added, closed := e.hold.deferred.keep(g.batch, m)
			if added {
				return nil, true
			}
			if closed { // all deferred messages are out, so m overtakes none
				f.Hold = admission.NoHold
			}
			e = g.builder.rebuiltCopy(e)
			f.Leaderless = e.leaderless
			f.Stopped = e.stopped
			f.NoRoom = true
		case admission.Check:
			e = g.check(e, m, &f)
		case admission.AwaitShortHold:
			ended := g.from.dispatcher.config.Clock.Await(g.shortHoldLeft(e.hold), e.hold.ended, g.beginWait())
			f.Hold = admission.LongHold
			f.NoRoom = ended // then m needs no queue, and AwaitRelease finds the new leader at once
		case admission.AwaitRelease:
			e = g.awaitRelease(e)
			f = g.facts(e, m, admission.NoHold) // a client that has closed leaves e held, and must not wait again
		case admission.AwaitQueue:
			e = g.poll(e, m, &f)
		case admission.AwaitLeader:
			f.TimedOut = g.from.sender.IsClosed() || !g.waited.Spend(e.stream, g.from.dispatcher.Clock().Now())
			if !f.TimedOut {
				e = g.poll(e, m, &f)
			}
		}
	}
}

func (g *gate) facts(e *matchEntry, m *Message, held admission.Hold) admission.Facts {
	f := admission.Facts{
		Sender: g.sender(), Request: e.isRequest(m), Split: g.splitter.current != nil, Hold: held,
		Leaderless: e.leaderless, Stopped: e.stopped, NoRoom: !g.mayQueue(e, m),
	}
	if held != admission.NoHold && g.mayDefer(e, m) {
		f.Sender = admission.Service
		f.NoRoom = false // the whole message is kept, so it need not be separable
	}
	if e.stream != nil && e.stream.Queue.Busy() {
		f.Queue = admission.Waiting
	}
	return f
}

// isRequest reports whether the publisher of m would learn that the stream has not stored it. A subscribed stream that
// answers no publish tells it nothing.
func (e *matchEntry) isRequest(m *Message) bool {
	isUnanswered := e.stream != nil && e.stream.NoAck() && !e.leaderless && e.hold == nil
	return len(m.Reply) > 0 && !isUnanswered
}

// sender never returns admission.Service, which also depends on the message.
func (g *gate) sender() admission.Sender {
	switch {
	case g.from.canWait():
		return admission.Client
	case g.from.isConnection() && !g.from.dispatcher.limits.Load().NoStall:
		return admission.LeafNode
	}
	return admission.Unstoppable
}

// check returns a current entry for a client's message, and updates f for it.
func (g *gate) check(e *matchEntry, m *Message, f *admission.Facts) *matchEntry {
	f.Queue = g.queueState(e)
	// That may have waited, so the entry is checked after it. The parts of a message must keep theirs.
	for e.stream != nil && !e.hasCurrentInterest() && g.splitter.current == nil {
		e = g.awaitRelease(g.builder.rebuiltCopy(e))
		f.Queue = g.queueState(e)
	}
	f.Leaderless = e.leaderless
	f.Stopped = e.stopped
	f.NoRoom = !g.mayQueue(e, m)
	f.Checked = true
	return e
}

// poll holds a client for one polling interval, and then checks again.
func (g *gate) poll(e *matchEntry, m *Message, f *admission.Facts) *matchEntry {
	g.sleep()
	return g.check(e, m, f)
}

func (g *gate) sleep() { g.from.dispatcher.config.Clock.Await(leaderqueue.Poll, nil, g.beginWait()) }

// beginWait writes the source's earlier messages, since the old leader may be waiting for them. It returns a channel
// that is closed when the source has to give up.
func (g *gate) beginWait() <-chan struct{} {
	out := g.output
	out.endRun()
	out.writeStaged()
	return (*inboxWaiter)(out).Done()
}

// deliverWithoutStream is deliver for all receivers but e.stream.
func (g *gate) deliverWithoutStream(e *matchEntry, m *Message) bool {
	m.audience = peerproto.WithoutStream
	accepted := g.deliverer.deliver(e, m)
	m.audience = peerproto.Everyone
	return accepted
}

func (g *gate) reportDropped(e *matchEntry) {
	stream, d := e.stream, g.from.dispatcher
	if e.forwarded(g.from) && !stream.ResignedRecently(d.config.Clock.Now()) {
		return // it was sent for a subscriber that has just left
	}
	if g.from.isLeaf() && e.scope == nil && g.from.peer.peer.hasAcrossLeaf(stream) {
		return // it was sent for subscribers, and the other side has queued or counted it
	}
	account := e.account(g.from).name
	d.drops.Report(drops.NoLeader, 1, stream.Number, func() string {
		return fmt.Sprintf("stream %q in account %q: its leader is changing or unreachable", stream.Stream, account)
	})
}
