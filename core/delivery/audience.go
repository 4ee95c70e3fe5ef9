package delivery

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// A frame for another server implies all its plain subscriptions, including that of a stream. So when a stream gets a
// message later than the subscribers, both frames name their audience. The stream is the one of the account in which
// the message is delivered: any that imports it counts as a subscriber, and so does one of another domain.

// belongsTo reports whether d may lead to receivers of an audience other than peerproto.Everyone.
func (d *destination) belongsTo(audience peerproto.Audience) bool {
	if audience == peerproto.StreamOnly {
		return d.leadsToStream
	}
	return !d.leadsToStream || d.sub.target.peer != nil
}

// markStreamDestinations sets leadsToStream, given the plain subscriptions that match, and reports whether one of those
// may lead to the stream. A nil stream stands for any. The destination for a peer stands for all its subscriptions.
func (e *matchEntry) markStreamDestinations(stream *leaderqueue.Subject, matches []*Subscription) (found bool) {
	leadsThere := (*Subscription).mayLeadTo
	if slices.ContainsFunc(matches, func(sub *Subscription) bool { return sub.leadsTo(stream) }) {
		leadsThere = (*Subscription).leadsTo
	}
	origins := make(map[uint64]bool)
	for _, sub := range matches {
		if leadsThere(sub, stream) {
			origins[sub.origin] = true
		}
	}
	for i := range e.plain {
		d := &e.plain[i]
		isPeerOrStream := d.sub.target.peer != nil || d.sub.streamMark.Load()
		d.leadsToStream = d.shadow == nil && isPeerOrStream && origins[d.sub.origin]
	}
	return len(origins) > 0
}

// markOtherClusters sets otherCluster in the entry's destinations.
func (e *matchEntry) markOtherClusters() {
	mark := func(destinations []destination) {
		for i := range destinations {
			peer := destinations[i].sub.target.peer
			destinations[i].otherCluster = peer != nil && peer.Gateway != nil && !peer.Gateway.mayLeadTo(e.stream)
		}
	}
	mark(e.plain)
	for i := range e.queues {
		mark(e.queues[i].members)
	}
}

// canSeparate reports whether every server that gets the entry's messages now, and may lead its stream, obeys an
// audience, and no other receiver is held. matches are the plain subscriptions.
func (e *matchEntry) canSeparate(matches []*Subscription) bool {
	for i := range e.queues {
		if slices.ContainsFunc(e.queues[i].members, func(d destination) bool { return e.needsOneFrame(d.sub) }) {
			return false
		}
	}
	return !slices.ContainsFunc(matches, e.needsOneFrame) && !slices.ContainsFunc(matches, e.isOtherHold)
}

// needsOneFrame reports whether a receiver behind sub could get a message twice or never, if that went to the
// subscribers and the stream separately.
func (e *matchEntry) needsOneFrame(sub *Subscription) bool {
	peer, plain := sub.target.peer, sub.queue == ""
	switch {
	case peer == nil || sub.shadowOf != nil:
		return false
	case sub.isBehindLeaf(): // without a hold, a leader there would have a plain subscription
		return peer.hidesStreams() || e.stream.MayBeAnywhere() && (plain || e.hold != nil)
	case peer.Gateway != nil: // it may pass the frame on to a server that knows no audiences
		mayReachLeader := plain && sub.mayLeadTo(e.stream)
		return mayReachLeader || peer.hidesStreams() && peer.Gateway.mayLeadTo(e.stream)
	}
	isOtherStream := sub.streamMark.Load() && sub.subject != e.stream.Pattern // as in another domain
	return isOtherStream || peer.hidesStreams()
}

// isOtherHold reports whether sub holds messages for a consumer, or for a stream that imports them.
func (e *matchEntry) isOtherHold(sub *Subscription) bool {
	h := sub.target.hold
	return h != nil && (h.account != e.stream.Account || sub.subject != e.stream.Pattern)
}

// deliverToStream is deliver for a message that another server has queued for a leader. No egress hook applies to it.
func (g *gate) deliverToStream(e *matchEntry, m *Message) bool {
	g.output.endRun()
	accepted := g.deliverer.deliverEach(e, m).accepted
	if !accepted {
		g.from.dispatcher.drops.Report(drops.NoLeader, 1, g.from.id(), func() string {
			return fmt.Sprintf("the stream of %.256q in account %q: its leader has changed again",
				e.subject, g.from.account.name)
		})
	}
	return accepted
}
