package delivery

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/core/drops"
	"github.com/trellismq/trellis/internal/core/peerproto"
)

// A frame for another server implies all its plain subscriptions, including that of a stream. So when a stream gets a
// message later than the subscribers, both frames name their audience. The stream is the one of the account in which
// the message is delivered: any that imports it counts as a subscriber, and so does a leaf node's separate JetStream.

// cutAudience returns the audience of a frame from the peer, and the rest of its queue list.
func (p *Peer) cutAudience(queues []byte) (peerproto.Audience, []byte) {
	if len(queues) == 0 || !p.Audiences {
		return peerproto.Everyone, queues
	}
	return peerproto.CutAudience(queues)
}

// belongsTo reports whether d may lead to receivers of an audience other than peerproto.Everyone.
func (d *destination) belongsTo(audience peerproto.Audience) bool {
	if audience == peerproto.StreamOnly {
		return d.leadsToStream
	}
	return !d.leadsToStream || d.sub.target.peer != nil
}

// markStreamDestinations sets leadsToStream, given the plain subscriptions that match, and reports whether one of those
// may lead to the stream. A nil stream stands for any. The destination for a peer stands for all its subscriptions.
func (e *matchEntry) markStreamDestinations(stream *streamSubject, matches []*Subscription) (found bool) {
	for _, sub := range matches {
		if !sub.streamMark.Load() || stream != nil && !stream.mayBeLedAt(sub) {
			continue
		}
		found = true
		for i := range e.plain {
			d := &e.plain[i]
			samePeer := sub.target.peer != nil && d.sub.origin == sub.origin
			if d.shadow == nil && (d.sub == sub || samePeer) {
				d.leadsToStream = true
			}
		}
	}
	return found
}

// canSeparate reports whether every server that gets the entry's messages now, and may lead its stream, obeys an
// audience, and no other receiver is held. matches are the plain subscriptions.
func (e *matchEntry) canSeparate(matches []*Subscription) bool {
	p := e.stream
	for i := range e.queues {
		if slices.ContainsFunc(e.queues[i].members, func(d destination) bool { return p.needsOneFrame(d.sub) }) {
			return false
		}
	}
	return !slices.ContainsFunc(matches, p.needsOneFrame) && !slices.ContainsFunc(matches, p.isOtherHold)
}

// needsOneFrame reports whether a receiver behind sub could get a message twice or never, if that went to the
// subscribers and the stream separately.
func (p *streamSubject) needsOneFrame(sub *Subscription) bool {
	peer := sub.target.peer
	switch {
	case peer == nil:
		return false
	case peer.Audiences: // the mark may be that of another domain's stream, or of a server that knows no audiences
		return sub.streamMark.Load() && (!sub.isOnRoutePeer() || sub.subject != p.pattern)
	}
	mayLead := sub.target.kind == KindRouter || !p.local.Load()
	return mayLead && peer.hidesStreams()
}

// isOtherHold reports whether sub holds messages for a consumer, or for a stream that imports them.
func (p *streamSubject) isOtherHold(sub *Subscription) bool {
	h := sub.target.hold
	return h != nil && (h.account != p.queue.account || sub.subject != p.pattern)
}

// deliverToStream is deliver for a message that another server has queued for a leader. No egress hook applies to it.
func (a *admission) deliverToStream(e *matchEntry, m *Message) bool {
	s := a.source
	e = s.awaitRelease(e)
	s.output.endRun()
	accepted := s.deliverEach(e, m).accepted
	if !accepted {
		s.dispatcher.drops.Report(drops.NoLeader, 1, s.id(), func() string {
			return fmt.Sprintf("the stream of %.256q in account %q: its leader has changed again",
				e.subject, s.account.name)
		})
	}
	return accepted
}
