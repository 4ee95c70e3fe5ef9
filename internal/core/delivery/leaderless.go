package delivery

import (
	"bytes"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/core/drops"
)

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

// leaderWait is how long a client has recently waited for leaders.
type leaderWait struct {
	total time.Duration
	last  int64 // in Unix nanoseconds
}

// spendLeaderWait counts one polling interval. It reports false if the client has waited enough, or the stream has
// been without a leader for too long.
func (g *gate) spendLeaderWait(stream *streamSubject) bool {
	s, w := g.source, &g.waited
	if s.sender.IsClosed() || stream.alone.Load() { // no election will bring a leader for a single replica
		return false
	}
	now := s.dispatcher.config.Clock.Now().UnixNano()
	stream.leaderlessSince.CompareAndSwap(0, now)
	if since := stream.leaderlessSince.Load(); since != 0 && now-since >= int64(maxLeaderWait) {
		return false
	}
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

func (g *gate) reportDropped(e *matchEntry) {
	s := g.source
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
