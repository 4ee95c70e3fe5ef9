package delivery

import (
	"github.com/trellismq/trellis/core/delivery/internal/admission"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
)

// A client adds its messages to a leader queue while another goroutine may be sending that; see package leaderqueue.

// heavyQueuing is how many bytes a client adds to queues before it lets a replay catch up.
const heavyQueuing = 256 << 10

// replayReason is the reason for a declined request.
const replayReason = "the stream is storing the messages that have waited for it"

// declinedAck has the code with which the stream itself refuses a request during an outage of its store.
var declinedAck = []byte(`{"error":{"code":503,"err_code":10077,"description":"` + replayReason + `"}}`)

// queueState returns the state of the queue of e's stream, and lets that go on if e has found a leader.
func (g *gate) queueState(e *matchEntry) admission.Queue {
	switch {
	case e.stream == nil || !e.stream.Queue.Busy():
		return admission.Empty
	case e.lacksLeader():
		return admission.Waiting
	}
	return g.stateOf(e.stream.Queue)
}

// stateOf is queueState for a stream that may have a leader.
func (g *gate) stateOf(q *leaderqueue.Queue) admission.Queue {
	state := q.Check(func() { g.beginWait() })
	if state != admission.Empty && g.from.sender.IsClosed() { // it cannot wait for anything
		return admission.Waiting
	}
	return state
}

// enqueue adds a message to a queue, and reports whether there was room for it.
func (g *gate) enqueue(q *leaderqueue.Queue, m *leaderqueue.Message, inOutage bool) bool {
	if period := q.BusyPeriod(); period == 0 || period != g.period {
		// What the source has sent while the queue was empty must reach the stream before the queue can.
		g.output.endRun()
		g.output.writeStaged()
	}
	added := q.Add(m, inOutage)
	if added {
		g.period = q.BusyPeriod()
		g.queued += m.Size()
	}
	return added
}

// yieldToReplay slows a heavy publisher down, so that the queue becomes shorter.
func (g *gate) yieldToReplay(q *leaderqueue.Queue) {
	if g.queued < heavyQueuing {
		return
	}
	g.queued = 0
	isCatchingUp := q.CatchingUp()
	for isCatchingUp() && !g.from.sender.IsClosed() {
		g.sleep()
	}
}

// awaitReplay is for a traced message, which cannot be queued, and must not overtake a queue that is being sent.
func (g *gate) awaitReplay(e *matchEntry) {
	for g.from.canWait() && g.queueState(e).IsReplay() {
		g.sleep()
	}
}

// decline is admit for a request that must neither overtake a queue, nor wait for it. "No responders" would not do,
// because subscribers may take the message.
func (g *gate) decline(e *matchEntry, m *Message) (next *matchEntry, accepted bool) {
	if g.splitter.current != nil { // then no stream gets a part, and the split message has one response
		g.splitter.current.failure = replayReason
		return e, false
	}
	g.deliverWithoutStream(e, m)
	g.from.dispatcher.respond(e.account(g.from), m.Reply, nil, declinedAck)
	return nil, true
}
