package delivery

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/core/drops"
	"github.com/trellismq/trellis/internal/core/peerproto"
)

// While a stream has no leader, no interest in its subjects has a stream mark. A request gets "no responders". A
// client's message without a reply subject goes to its subscribers, and waits for the next leader in a leaderQueue.
// Only when that is full does the client wait. What is lost nevertheless is counted.

const (
	// maxLeaderWait is how long clients wait in one outage of a stream. It covers an election, and is shorter than the
	// flush timeout of client libraries.
	maxLeaderWait = 5 * time.Second
	// leaderWaitWindow is how long a client must not have waited before it may wait for maxLeaderWait again. Otherwise
	// the waits for the streams of one dead server would add up.
	leaderWaitWindow = 30 * time.Second
	// shortHold is how long a planned change of leader may stop a client whose messages could be queued.
	shortHold = 250 * time.Millisecond
	// leaderPoll is how often a waiting client checks for a leader.
	leaderPoll = 10 * time.Millisecond
	// maxInFlight is how long messages for a stream may still arrive at its former leader.
	maxInFlight = 10 * time.Second
)

// findStream sets e.stream, e.leaderless and e.separable, given the plain subscriptions that match. A stream that has
// a leader matters only to sources whose earlier messages may be in its queue.
func (e *matchEntry) findStream(s *Source, a *Account, matches []*Subscription) {
	e.stream = nil
	e.leaderless = false
	e.separable = false
	if e.forwarded(s) && len(e.plain)+len(e.queues) > 0 { // it may have been sent here for those subscribers alone
		var stream *streamSubject
		if e.hasPeers { // otherwise the stream's location does not matter
			stream = e.capturingStream(a)
		}
		e.markStreamDestinations(stream, matches)
		return
	}
	stream := e.capturingStream(a)
	if stream == nil {
		return
	}
	hasLeader := e.markStreamDestinations(stream, matches)
	if hasLeader && !e.forwarded(s) {
		stream.noteLeader()
	} else {
		e.leaderless = !stream.dormant.Load()
	}
	if e.leaderless || s.kind == KindClient || s.replays {
		e.stream = stream
		e.separable = e.canSeparate(matches)
		e.markOtherClusters()
	}
}

func (e *matchEntry) capturingStream(a *Account) *streamSubject {
	index := a.streams.Load()
	if index == nil || e.share != 0 || e.replyPath != nil || isReplySubject(e.subject) {
		return nil
	}
	stream := index.find(subject.View(e.subject))
	if stream == nil || subject.HasWildcard(subject.View(e.subject)) { // which the index would take for a pattern
		return nil
	}
	return stream
}

// isReplySubject reports whether a subject is typically used once, so that each message would pay for a lookup.
func isReplySubject(name []byte) bool {
	return bytes.HasPrefix(name, []byte("_INBOX.")) || isSingleUse(name)
}

// forwarded reports whether the entry is for messages from a route or gateway, whose server has chosen their receivers.
func (e *matchEntry) forwarded(s *Source) bool { return e.routed(s) && s.leaf == nil }

// noteLeader ends an outage. It writes only then, because all sources share p.
func (p *streamSubject) noteLeader() {
	if p.leaderlessSince.Load() != 0 || p.dormant.Load() {
		p.leaderlessSince.Store(0)
		p.dormant.Store(false)
	}
}

// needsAdmission reports whether m cannot simply be sent to e.stream.
func (e *matchEntry) needsAdmission(m *Message) bool {
	if m.audience == peerproto.WithoutStream {
		return false
	}
	return e.stream.queue.busy.Load() || e.leaderless && len(m.Reply) == 0
}

// admission decides for one source whether a message goes to its stream now, later or never.
type admission struct {
	source *Source
	waited leaderWait
}

// admit returns the entry with which to deliver m. Unless m is admitted, its stream must not get it now: it has been
// queued, or would overtake those that are.
func (a *admission) admit(e *matchEntry, m *Message) (next *matchEntry, admitted bool) {
	s := a.source
	if !s.canWait() {
		if e.leaderless && len(m.Reply) == 0 {
			a.reportDropped(e)
		}
		return e, true
	}
	for e.stream != nil {
		sendable := !e.leaderless && a.flush(e.stream.queue)
		switch {
		case !e.stamp.Fresh() && s.split == nil: // the parts of a message must share their destinations
			e = s.awaitRelease(e.rebuiltCopy(s))
		case sendable:
			return e, true
		case len(m.Reply) == 0 && s.split == nil && a.enqueue(e, m):
			return e, false
		case a.pauseForConfirmation(e):
		case len(m.Reply) > 0:
			return e, s.split != nil || !e.stream.queue.busy.Load()
		case s.split != nil:
			a.reportDropped(e)
			return e, true
		case !a.pauseFor(e.stream):
			a.reportDropped(e)
			return e, !e.stream.queue.busy.Load()
		}
	}
	return e, true
}

func (a *admission) enqueue(e *matchEntry, m *Message) bool {
	inOutage := e.leaderless && e.hold == nil
	return e.separable && e.stream.queue.add(m, inOutage)
}

// pauseForConfirmation holds a client for one polling interval if a leader may be about to answer the queue of e, and
// reports whether it did.
func (a *admission) pauseForConfirmation(e *matchEntry) bool {
	if e.leaderless || a.source.sender.IsClosed() || !e.stream.queue.expectsLeader() {
		return false
	}
	a.pause()
	return true
}

// flush sends the messages of a queue if the source can wait for that, and reports whether the queue is then empty.
func (a *admission) flush(q *leaderQueue) bool {
	s := a.source
	if !q.busy.Load() || !s.canWait() {
		return !q.busy.Load()
	}
	s.output.endRun()
	s.output.writeStaged()
	return q.flush((*inboxWaiter)(&s.output).Done())
}

// queueDuringHold waits out a short hold. If that lasts, it tries to queue m, and reports whether it did.
func (a *admission) queueDuringHold(e *matchEntry, m *Message) bool {
	s := a.source
	queueable := e.separable && len(m.Reply) == 0 && s.split == nil
	if !queueable || e.hold.kind != holdInCluster || !s.canWait() {
		return false
	}
	clock := s.dispatcher.config.Clock
	if left := shortHold - clock.Now().Sub(e.hold.start); left > 0 {
		s.output.endRun()
		s.output.writeStaged()
		if awaitFor(clock, left, e.hold.ended, (*inboxWaiter)(&s.output).Done()) {
			return false
		}
	}
	return a.enqueue(e, m)
}

// deliverWithoutStream is deliver for all receivers but e.stream.
func (a *admission) deliverWithoutStream(e *matchEntry, m *Message) bool {
	m.audience = peerproto.WithoutStream
	accepted := a.source.deliver(e, m)
	m.audience = peerproto.Everyone
	return accepted
}

// rebuiltCopy returns a current entry for the subject of e. Callers up the stack may still use e itself.
func (e *matchEntry) rebuiltCopy(s *Source) *matchEntry {
	next := &matchEntry{subject: slices.Clone(e.subject), scope: e.scope, firstStage: e.firstStage, share: e.share}
	next.rebuild(s)
	return next
}

// pauseFor holds a client for one polling interval. It reports false if the client cannot wait any longer.
func (a *admission) pauseFor(stream *streamSubject) bool {
	s := a.source
	if s.sender.IsClosed() || stream.alone.Load() {
		return false
	}
	now := s.dispatcher.config.Clock.Now().UnixNano()
	stream.leaderlessSince.CompareAndSwap(0, now)
	if since := stream.leaderlessSince.Load(); since != 0 && now-since >= int64(maxLeaderWait) {
		return false
	}
	if !a.waited.add(now) {
		return false
	}
	a.pause()
	return true
}

func (a *admission) pause() {
	s := a.source
	s.output.endRun()
	s.output.writeStaged()
	awaitFor(s.dispatcher.config.Clock, leaderPoll, nil, (*inboxWaiter)(&s.output).Done())
}

// leaderWait is how long a client has recently waited for leaders.
type leaderWait struct {
	total time.Duration
	last  int64 // in Unix nanoseconds
}

// add counts one polling interval. It reports false if the client has waited enough.
func (w *leaderWait) add(now int64) bool {
	if now-w.last > int64(leaderWaitWindow) {
		w.total = 0
	}
	if w.total >= maxLeaderWait {
		return false
	}
	w.total += leaderPoll
	w.last = now
	return true
}

func (a *admission) reportDropped(e *matchEntry) {
	s := a.source
	stream, d := e.stream, s.dispatcher
	if e.forwarded(s) && d.config.Clock.Now().UnixNano()-stream.resignedAt.Load() > int64(maxInFlight) {
		return // it was sent for a subscriber that has just left
	}
	if s.leaf != nil && e.scope == nil && stream.isAcross(s.peer.peer) {
		return // it was sent for subscribers, and the other side has queued or counted it
	}
	account := e.account(s).name
	d.drops.Report(drops.NoLeader, 1, stream.number, func() string {
		return fmt.Sprintf("stream %q in account %q: its leader is changing or unreachable", stream.stream, account)
	})
}
