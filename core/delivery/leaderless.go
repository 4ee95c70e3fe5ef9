package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/subject"
)

// findStream sets e.stream, e.writesTo, e.leaderless, e.stopped and e.separable, given the plain subscriptions that
// match. A stream that has a leader is e.stream only for sources whose earlier messages may be in its queue.
func (eb *entryBuilder) findStream(e *matchEntry, a *Account, matches []*Subscription) {
	e.stream = nil
	e.writesTo = 0
	e.leaderless = false
	e.stopped = false
	e.separable = false
	e.capture = captureUnknown
	e.awaited = nil
	e.importingStreams = nil
	if e.closed || e.forRerouted() {
		return
	}
	if e.forwarded(eb.from) && len(e.plain)+len(e.queues) > 0 {
		// It may have been sent here for those subscribers alone.
		var stream *leaderqueue.Subject
		if e.hasPeers { // otherwise the stream's location does not matter
			stream = e.capturingStream(a)
		}
		e.writesTo = streamSetOf(stream)
		if !e.hasPeers && slices.ContainsFunc(matches, (*Subscription).takesBundles) { // a mirror may be beside it
			e.writesTo = streamSetOf(e.capturingStream(a))
		}
		e.markStreamDestinations(stream, matches)
		return
	}
	stream := e.capturingStream(a)
	if stream == nil {
		return
	}
	e.writesTo = streamSetOf(stream)
	hasLeader := e.markStreamDestinations(stream, matches)
	switch {
	case !hasLeader || e.forwarded(eb.from):
		e.leaderless = !stream.Dormant()
	case stream.Stopped():
		e.stopped = true
	default:
		stream.NoteLeader()
	}
	if e.leaderless || eb.from.kind == KindClient || eb.from.waitsLikeClient() {
		e.stream = stream
		e.separable = e.canSeparate(matches)
		e.markOtherClusters()
	}
}

func (e *matchEntry) capturingStream(a *Account) *leaderqueue.Subject {
	return e.streamIn(a.streams.Load())
}

// streamIn returns the stream of an index, which may be nil, that captures the entry's subject, or nil.
func (e *matchEntry) streamIn(index *leaderqueue.Index) *leaderqueue.Subject {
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
func (e *matchEntry) forwarded(from *profile) bool { return e.routed(from) && !from.isLeaf() }
