package delivery

import (
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/internal/core/peerproto"
	"github.com/trellismq/trellis/internal/core/verdict"
)

// Clients and leaf nodes wait for the end of a hold. A service must not, because the handover may need it, so its
// messages are deferred. Those from routes and gateways pass: the old leader is waiting for them.

// maxDeferredBytes bounds the messages of services in one hold.
const maxDeferredBytes = 8 << 20

// addHold records the hold of a matching subscription, if it stops the source. The oldest hold takes precedence, so
// that a later one does not divide the deferred messages between two queues.
func (e *matchEntry) addHold(s *Source, sub *Subscription) {
	h := sub.target.hold
	if h.stops(s, sub, e.subject) && (e.hold == nil || h.number < e.hold.number) {
		e.hold = h
	}
}

func (h *hold) stops(s *Source, sub *Subscription, name []byte) bool {
	switch h.kind {
	case holdForLeaf:
		return h.leaf.stops(s, sub, name)
	case holdAtSpoke:
		return s.leaf == nil || !s.leaf.Spoke
	}
	return h.kind == holdInCluster
}

// obeyHold returns the entry with which to deliver a message on a held subject, or nil if that is deferred or refused.
// A request that finds the queue full is refused, because it would overtake the deferred ones.
func (s *Source) obeyHold(e *matchEntry, m *Message) (next *matchEntry, deferred bool) {
	if !s.mayDefer(e, m) {
		return s.awaitRelease(e), false
	}
	if e.hold.deferred.add(s.account, m) {
		return nil, true
	}
	if len(m.Reply) > 0 && !e.hold.deferred.isClosed() {
		return nil, false
	}
	return e.rebuiltCopy(s), false
}

// awaitRelease waits while the subject of e is held, if the source can. It returns the entry with which to deliver.
func (s *Source) awaitRelease(e *matchEntry) *matchEntry {
	for e.hold != nil && s.mayAwait(e.hold) {
		s.output.endRun()
		s.output.writeStaged()
		start := s.dispatcher.config.Clock.Now()
		select {
		case <-e.hold.ended:
		case <-(*inboxWaiter)(&s.output).Done():
			return e
		}
		if e.hold.kind == holdForLeaf {
			s.holdBudget.spend(start, s.dispatcher.config.Clock.Now())
		}
		e = e.rebuiltCopy(s)
	}
	return e
}

func (s *Source) mayAwait(h *hold) bool {
	if s.sender == nil && !s.replays || s.dispatcher.limits.Load().NoStall {
		return false
	}
	partlySent := s.split != nil && s.split.subject != nil && h.covers(s.split.subject) // its parts share one leader
	return !partlySent
}

func (h *hold) covers(name []byte) bool {
	return slices.ContainsFunc(h.patterns, func(pattern string) bool { return subject.Matches(pattern, name) })
}

// mayDefer reports whether m is a service's message or request for the stream that any service may send.
func (s *Source) mayDefer(e *matchEntry, m *Message) bool {
	if s.kind != KindService || s.own == nil || s.reachesServices != nil {
		return false
	}
	echoes := slices.ContainsFunc(e.plain, func(d destination) bool { return d.sub.target == s.own })
	standsAlone := m.kind != verdict.GetResponse && !m.expectsAck() && s.split == nil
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
	account *Account
	message Message
}

// add keeps a copy of m, unless the queue is full or closed.
func (q *deferredMessages) add(a *Account, m *Message) bool {
	const overhead = 256 // bytes of a deferredMessage
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || q.bytes >= maxDeferredBytes {
		return false
	}
	kept := BuildMessage(nil, a.name, m.Subject, m.Reply, m.Header(), m.Body())
	kept.delegated = m.delegated
	q.messages = append(q.messages, deferredMessage{a, kept})
	q.bytes += len(m.Subject) + len(m.Reply) + len(m.Payload) + overhead
	return true
}

func (q *deferredMessages) isClosed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed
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
			for ; len(messages) > 0 && messages[0].account == s.account; messages = messages[1:] {
				s.Publish(&messages[0].message)
			}
			s.Close()
		}
	}
}
