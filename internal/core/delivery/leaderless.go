package delivery

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/core/drops"
)

// While a stream has no leader, no server subscribes to its subjects. A request gets "no responders". A client with a
// message that has no reply subject waits for the next leader instead, and what is lost nevertheless is counted.

const (
	// maxLeaderWait is how long clients wait in one outage of a stream. It covers an election, and is shorter than the
	// flush timeout of client libraries.
	maxLeaderWait = 5 * time.Second
	// leaderWaitWindow is how long a client must not have waited before it may wait for maxLeaderWait again. Otherwise
	// the waits for the streams of one dead server would add up.
	leaderWaitWindow = 30 * time.Second
	// leaderPoll is how often a waiting client checks for a leader.
	leaderPoll = 10 * time.Millisecond
	// maxInFlight is how long messages for a stream may still arrive at its former leader.
	maxInFlight = 10 * time.Second
)

// findLeaderless returns the value of e.leaderless, given the plain subscriptions that match.
func (e *matchEntry) findLeaderless(s *Source, a *Account, matches []*Subscription) *streamSubject {
	index := a.streams.Load()
	if index == nil || e.share != 0 || e.replyPath != nil || isReplySubject(e.subject) {
		return nil
	}
	if e.forwarded(s) && len(e.plain)+len(e.queues) > 0 { // it may have been sent here for those subscribers alone
		return nil
	}
	stream := index.find(subject.View(e.subject))
	switch {
	case stream == nil, subject.HasWildcard(subject.View(e.subject)): // which the index would take for a pattern
		return nil
	case !e.forwarded(s) && slices.ContainsFunc(matches, stream.mayBeServedBy):
		stream.noteLeader()
		return nil
	case stream.dormant.Load():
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

// mayBeServedBy reports whether sub may lead to the stream's leader. A route passes the stream's subject on unchanged,
// whereas gateways and leaf nodes may widen or narrow it.
func (p *streamSubject) mayBeServedBy(sub *Subscription) bool {
	if sub.target.peer == nil {
		return sub.takesBundles()
	}
	return sub.subject == p.pattern || sub.leaf || sub.target.kind != KindRouter
}

// noteLeader ends an outage. It writes only then, because all sources share p.
func (p *streamSubject) noteLeader() {
	if p.leaderlessSince.Load() != 0 || p.dormant.Load() {
		p.leaderlessSince.Store(0)
		p.dormant.Store(false)
	}
}

// awaitLeader returns the entry with which to deliver a message for a stream that had no leader when e was built. If
// there still is none, it counts the message as dropped.
func (s *Source) awaitLeader(e *matchEntry) *matchEntry {
	waiting := s.canWait() && s.split == nil // the parts of a message must share their destinations
	for waiting && e.leaderless != nil {
		if e.stamp.Fresh() {
			waiting = s.pauseFor(e.leaderless)
		} else {
			e = e.rebuiltCopy(s)
		}
	}
	if e.leaderless != nil {
		s.reportLeaderless(e)
	}
	return e
}

// rebuiltCopy returns a current entry for the subject of e. Callers up the stack may still use e itself.
func (e *matchEntry) rebuiltCopy(s *Source) *matchEntry {
	next := &matchEntry{subject: slices.Clone(e.subject), scope: e.scope, firstStage: e.firstStage, share: e.share}
	next.rebuild(s)
	return next
}

// pauseFor holds a client for one polling interval. It reports false if the client cannot wait any longer.
func (s *Source) pauseFor(stream *streamSubject) bool {
	if s.sender.IsClosed() || stream.alone.Load() {
		return false
	}
	clock := s.dispatcher.config.Clock
	now := clock.Now().UnixNano()
	stream.leaderlessSince.CompareAndSwap(0, now)
	if since := stream.leaderlessSince.Load(); since != 0 && now-since >= int64(maxLeaderWait) {
		return false
	}
	if !s.leaderWait.add(now) {
		return false
	}
	s.output.endRun()
	s.output.writeStaged()
	awaitFor(clock, leaderPoll, nil, (*inboxWaiter)(&s.output).Done())
	return true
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

func (s *Source) reportLeaderless(e *matchEntry) {
	stream, d := e.leaderless, s.dispatcher
	if e.forwarded(s) && d.config.Clock.Now().UnixNano()-stream.resignedAt.Load() > int64(maxInFlight) {
		return // it was sent for a subscriber that has just left
	}
	account := e.account(s).name
	d.drops.Report(drops.NoLeader, 1, stream.number, func() string {
		return fmt.Sprintf("stream %q in account %q: its leader is changing or unreachable", stream.stream, account)
	})
}
