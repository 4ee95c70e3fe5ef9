package delivery

import (
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery/internal/admission"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/reserved"
)

const (
	// shortHold is how long a planned change of leader may stop a client whose messages could be queued.
	shortHold = 250 * time.Millisecond
	// maxDeferredBytes bounds the messages of services in one hold.
	maxDeferredBytes = 8 << 20
)

// addHold records the hold of a matching subscription, if it stops the source. The oldest hold takes precedence, so
// that a later one does not divide the deferred messages between two queues.
func (eb *entryBuilder) addHold(e *matchEntry, sub *Subscription) {
	h := sub.target.hold
	if !e.forRerouted() && eb.gate.isStoppedBy(h, sub, e.subject) && (e.hold == nil || h.number < e.hold.number) {
		e.hold = h
	}
}

// isStoppedBy reports whether a hold applies to the source's messages on a subject that its subscription sub matches.
func (g *gate) isStoppedBy(h *activeHold, sub *Subscription, name []byte) bool {
	switch h.kind {
	case holdForLeaf:
		return g.isStoppedByLeafHold(h.leaf, sub, name)
	case holdAtSpoke:
		return !g.from.isSpoke()
	}
	return h.kind == holdInCluster
}

// holdOf returns the state of the hold on e. The rest of a split message passes, since its parts share one leader.
func (g *gate) holdOf(e *matchEntry) admission.Hold {
	switch h, split := e.hold, g.splitter.current; {
	case h == nil, split != nil && split.subject != nil && h.covers(split.subject):
		return admission.NoHold
	case h.kind != holdInCluster:
		return admission.LeafHold
	case g.shortHoldLeft(h) > 0:
		return admission.ShortHold
	}
	return admission.LongHold
}

func (g *gate) shortHoldLeft(h *activeHold) time.Duration {
	return max(shortHold-g.from.dispatcher.config.Clock.Now().Sub(h.start), 0)
}

// awaitRelease waits while the subject of e is held, if the source can. It returns the entry with which to deliver.
func (g *gate) awaitRelease(e *matchEntry) *matchEntry {
	for e.hold != nil {
		facts := admission.Facts{Sender: g.sender(), Hold: g.holdOf(e), NoRoom: true}
		if admission.Decide(facts) != admission.AwaitRelease {
			break
		}
		done := g.beginWait()
		start := g.from.dispatcher.config.Clock.Now()
		select {
		case <-e.hold.ended:
		case <-done:
			return e
		}
		if e.hold.kind == holdForLeaf {
			g.holdBudget.Spend(start, g.from.dispatcher.config.Clock.Now())
		}
		e = g.builder.rebuiltCopy(e) // it may find another hold
	}
	return e
}

func (h *activeHold) covers(name []byte) bool {
	return slices.ContainsFunc(h.patterns, func(pattern string) bool { return subject.Matches(pattern, name) })
}

// mayDefer reports whether m is a service's message or request for the stream that any service may send.
func (g *gate) mayDefer(e *matchEntry, m *Message) bool {
	if g.from.kind != KindService || !g.from.isService() || g.from.reachesServices != nil {
		return false
	}
	echoes := slices.ContainsFunc(e.plain, func(d destination) bool { return d.sub.target == g.from.own })
	standsAlone := m.kind != verdict.GetResponse && !m.expectsAck() && g.splitter.current == nil
	imported := e.scope != nil || len(e.services) > 0
	isProtocol := reserved.Request.Covers(e.subject) || isReplySubject(e.subject) || peerproto.IsAck(e.subject)
	return standsAlone && !echoes && !imported && !isProtocol
}

// deferredMessages are the messages that services have sent during a hold.
type deferredMessages struct {
	mu       sync.Mutex // guards the fields below
	messages []deferredMessage
	bytes    int
	closed   bool
}

type deferredMessage struct {
	account    *Account
	message    Message
	generation *Generation // held until the message is published
}

// keep adds a copy of m, unless the queue is full or closed.
func (q *deferredMessages) keep(batch *sourceBatch, m *Message) (added, closed bool) {
	const overhead = 256 // bytes of a deferredMessage
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || q.bytes >= maxDeferredBytes {
		return false, q.closed
	}
	kept := BuildMessage(nil, batch.from.account.name, m.Subject, m.Reply, m.Header(), m.Body())
	kept.delegated = m.delegated
	batch.generation.Hold()
	q.messages = append(q.messages, deferredMessage{batch.from.account, kept, batch.generation})
	q.bytes += len(m.Subject) + len(m.Reply) + len(m.Payload) + overhead
	return true, false
}

func (q *deferredMessages) wasUsed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes > 0
}

// take empties the queue, or closes it if it is empty.
func (q *deferredMessages) take() []deferredMessage {
	q.mu.Lock()
	defer q.mu.Unlock()
	messages := q.messages
	q.messages = nil
	q.closed = len(messages) == 0
	return messages
}

// publishAll publishes the messages in order, including those that are added meanwhile.
func (q *deferredMessages) publishAll(d *Dispatcher) {
	for messages := q.take(); len(messages) > 0; messages = q.take() {
		for len(messages) > 0 {
			s := newServiceSource(d, messages[0].account)
			for ; len(messages) > 0 && messages[0].account == s.from.account; messages = messages[1:] {
				s.ContinueIn(messages[0].generation)
				messages[0].generation.Release()
				s.Publish(&messages[0].message)
			}
			s.Close()
		}
	}
}
