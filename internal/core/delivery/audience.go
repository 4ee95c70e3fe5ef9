package delivery

import (
	"slices"

	"github.com/trellismq/trellis/internal/core/peerproto"
)

// A frame for another server implies all its plain subscriptions, including that of a stream. So when a stream gets a
// message later than the subscribers, both frames name their audience. The stream is the one of the account in which
// the message is delivered: any that imports it counts as a subscriber.

// belongsTo reports whether d may lead to receivers of an audience other than peerproto.Everyone.
func (d *destination) belongsTo(audience peerproto.Audience) bool {
	peer := d.sub.target.peer
	switch {
	case d.shadow != nil || d.sub.queue != "":
		return audience == peerproto.WithoutStream
	case peer != nil:
		return audience == peerproto.WithoutStream || peer.Audiences || peer.Replicates || peer.Leaf != nil
	}
	return d.sub.takesBundles() == (audience == peerproto.StreamOnly)
}

// canSeparate reports whether every server that gets the entry's messages now, and may lead its stream, obeys an
// audience, and no other receiver is held. matches are the plain subscriptions.
func (e *matchEntry) canSeparate(matches []*Subscription) bool {
	ignoresAudience := func(sub *Subscription) bool {
		peer := sub.target.peer
		switch {
		case peer == nil:
			return false
		case peer.Leaf != nil || sub.leaf: // without a hold, a leader there would have a plain subscription
			return sub.queue == "" || e.hold != nil
		case peer.Gateway != nil && sub.queue == "": // it may be another stream, in another domain
			return true
		}
		return peer.Replicates && !peer.Audiences
	}
	for i := range e.queues {
		if slices.ContainsFunc(e.queues[i].members, func(d destination) bool { return ignoresAudience(d.sub) }) {
			return false
		}
	}
	return !slices.ContainsFunc(matches, ignoresAudience) && !slices.ContainsFunc(matches, e.stream.isOtherHold)
}

// isOtherHold reports whether sub holds messages for a consumer, or for a stream that imports them.
func (p *streamSubject) isOtherHold(sub *Subscription) bool {
	h := sub.target.hold
	return h != nil && (h.account != p.queue.account || sub.subject != p.pattern)
}
