package delivery

import (
	"bytes"
	"fmt"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/subject"
)

// findStream sets e.stream, e.leaderless, e.stopped and e.separable, given the plain subscriptions that match. A stream
// that has a leader matters only to sources whose earlier messages may be in its queue.
func (e *matchEntry) findStream(s *Source, a *Account, matches []*Subscription) {
	e.stream = nil
	e.leaderless = false
	e.stopped = false
	e.separable = false
	if e.closed || e.forRerouted() {
		return
	}
	if e.forwarded(s) && len(e.plain)+len(e.queues) > 0 { // it may have been sent here for those subscribers alone
		var stream *leaderqueue.Subject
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
	switch {
	case !hasLeader || e.forwarded(s):
		e.leaderless = !stream.Dormant()
	case stream.Stopped():
		e.stopped = true
	default:
		stream.NoteLeader()
	}
	if e.leaderless || s.kind == KindClient || s.waitsLikeClient() {
		e.stream = stream
		e.separable = e.canSeparate(matches)
		e.markOtherClusters()
	}
}

func (e *matchEntry) capturingStream(a *Account) *leaderqueue.Subject {
	index := a.streams.Load()
	if index == nil || e.share != 0 || e.replyPath != nil || isReplySubject(e.subject) {
		return nil
	}
	stream := index.Find(subject.View(e.subject))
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
func (e *matchEntry) forwarded(s *Source) bool { return e.routed(s) && !s.isLeaf() }

func (g *gate) reportDropped(e *matchEntry) {
	s := g.source
	stream, d := e.stream, s.dispatcher
	if e.forwarded(s) && !stream.ResignedRecently(d.config.Clock.Now()) {
		return // it was sent for a subscriber that has just left
	}
	if s.isLeaf() && e.scope == nil && s.peer.peer.hasAcrossLeaf(stream) {
		return // it was sent for subscribers, and the other side has queued or counted it
	}
	account := e.account(s).name
	d.drops.Report(drops.NoLeader, 1, stream.Number, func() string {
		return fmt.Sprintf("stream %q in account %q: its leader is changing or unreachable", stream.Stream, account)
	})
}
