package delivery

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// Another server chooses this one for a queue group by the interest that it knows. When the message arrives, the last
// member may have left, or no member may be permitted to get it. This server then reroutes the message: it sends it to
// another server with members, for that group only. That may be the server which it came from.
//
// A rerouted frame has a [peerproto.Trail] of the servers that have tried. The next server offers it to its own
// members, and otherwise reroutes it again. It goes to a server in the trail only to reach others behind that, and
// then to the one where it has not been for longest. It repeats a hop only if it has found a new server since, and
// ends when the trail is full. A server without Peer.Reroutes drops the trail, so it gets a message only where that
// starts no loop; see olderPeerTakes.

// The shares of a message that arrives rerouted, and of one that this server reroutes.
const (
	reroutedShare  = leafshare.NoPlain | leafshare.Rerouted
	reroutingShare = leafshare.NoPlain | leafshare.NoImports | leafshare.Rerouting
)

// rerouter sends a peer's message on for the queue groups that no member here has taken. It has no state.
type rerouter struct {
	from        *profile
	readerCheck *readerCheck
	builder     *entryBuilder
	deliverer   *deliverer
	random      *randomness
	peers       *peerOutput
}

// forRerouted reports whether the entry is for rerouted messages. Their streams have got the first frame.
func (e *matchEntry) forRerouted() bool { return e.share&(leafshare.Rerouted|leafshare.Rerouting) != 0 }

// cutTrail returns the trail of a frame from the peer, or nil, and the rest of its queue list.
func (p *Peer) cutTrail(queues []byte) (_ peerproto.Trail, rest []byte) {
	if len(queues) == 0 || !p.Reroutes {
		return nil, queues
	}
	return peerproto.CutTrail(queues)
}

// isRerouted reports whether another server has rerouted m. Its first frame can have a trail too; see withoutReturn.
func (m *Message) isRerouted() bool { return len(m.trail) > 0 && peerproto.IsGroupsOnly(m.queues) }

// repeatsTransforms reports whether the publish transforms of e might run on m for a second time. They cannot be
// skipped, because a leaf node could then bypass them by claiming that it reroutes a message.
func (m *Message) repeatsTransforms(e *matchEntry) bool {
	return e.stage != nil && m.isRerouted() && (m.trail.CrossedLeaf() || m.trail.Came(peerproto.ViaRouteFromLeaf))
}

// withoutReturn returns m with this server in its trail. Otherwise a publisher that has turned echo off could get its
// own message back as a queue member.
func (dl *deliverer) withoutReturn(m *Message) *Message {
	marked := *m
	empty := peerproto.Trail(dl.batch.arena.Alloc(peerproto.TrailHashSize + 1))
	marked.trail = empty.With(peerproto.ViaRoute, dl.from.dispatcher.hash)
	return &marked
}

// mayNeedRerouting reports whether m names a group that the quick delivery for the shape of e would not serve.
func (e *matchEntry) mayNeedRerouting(from *profile, m *Message) bool {
	isServed := e.shape == shapeQueue && string(m.queues) == e.queues[0].name()
	return !isServed && e.routed(from) && (string(m.queues) != string(everyQueue) || e.mayMissGroups(from))
}

// reroute sends m on for the groups that were left to this server, and that offerAll has not served.
func (rr *rerouter) reroute(e *matchEntry, m *Message, served int) offerResult {
	owed := m.queues
	switch {
	case m.share&leafshare.Rerouting != 0, m.trail.Full():
		return offerResult{}
	case string(owed) == string(everyQueue) && e.mayMissGroups(rr.from):
		return rr.leaveOtherGroupsToHub(e, m)
	case string(owed) == string(everyQueue): // it was renamed here, so no other server has chosen a group
		return offerResult{}
	case served == peerproto.CountQueues(owed):
		return offerResult{}
	}
	unserved := rr.unservedGroups(e, m, owed)
	if len(unserved) == 0 {
		return offerResult{}
	}
	next := rr.rerouted(m, unserved)
	return offerResult{accepted: rr.deliverer.deliverTraceable(e, &next)}
}

// rerouted returns m as this server sends it on for some groups.
func (rr *rerouter) rerouted(m *Message, queues []byte) Message {
	next := *m
	next.queues = queues
	next.share = reroutingShare
	next.trail = rr.extendedTrail(m)
	next.phase = nil
	next.transformed = nil // those are the results for the destinations of its entry
	if rr.from.isSpoke() {
		rr.from.addEntryPrefix(&next)
	}
	return next
}

// unservedGroups returns the groups of a queue list that no member has taken m for.
func (rr *rerouter) unservedGroups(e *matchEntry, m *Message, queues []byte) (unserved []byte) {
	for name := range bytes.SplitSeq(queues, []byte{' '}) {
		isServed := func(g queueGroup) bool { return g.served && g.name() == string(name) }
		switch {
		case rr.from.isLeaf() && string(name) == rr.from.leaf.EntryGroup: // this server itself is the member
		case !m.phase.servesGroup(string(name)):
		case slices.ContainsFunc(e.queues, isServed), peerproto.HasQueue(unserved, string(name)):
		default:
			unserved = append(append(unserved, name...), ' ')
		}
	}
	return bytes.TrimSuffix(unserved, []byte{' '})
}

// extendedTrail returns the trail of m with this server at its end.
func (rr *rerouter) extendedTrail(m *Message) peerproto.Trail {
	trail := slices.Clone(m.trail)
	if from := rr.from.peer.peer; !from.Reroutes { // it may have tried its own members
		trail = trail.With(peerproto.ViaRoute, from.hash)
	}
	via := peerproto.ViaRoute
	switch {
	case rr.from.isSpoke():
		via = peerproto.ViaHub
	case rr.from.kind == KindLeaf:
		via = peerproto.ViaLeaf
	case rr.from.kind == KindGateway:
		via = peerproto.ViaGateway
	case len(rr.from.cluster) > 0, m.share == leafshare.NoPlain: // only an entry server marks a frame that has no trail
		via = peerproto.ViaRouteFromLeaf
	}
	return trail.With(via, rr.from.dispatcher.hash)
}

// reachesForRerouting is reaches for the queue subscription of a peer, in any direction.
func (eb *entryBuilder) reachesForRerouting(e *matchEntry, sub *Subscription) bool {
	if sub.target.peer.Leaf != nil {
		return eb.reachesLeaf(e, sub)
	}
	return sub.target.peer.maySend(e.subject, sub.queue)
}

// prepareRerouting records what olderPeerTakes must know of a group, given all its subscriptions.
func (eb *entryBuilder) prepareRerouting(g *queueGroup, subs []*Subscription) {
	g.announced = slices.ContainsFunc(subs, (*Subscription).announced)
	for i := range g.members {
		d := &g.members[i]
		d.hasPlain = slices.ContainsFunc(eb.result.Plain, func(plain *Subscription) bool {
			return plain.target.peer != nil && plain.target.peer.ID == d.sub.target.peer.ID
		})
	}
}

// rerouteRank orders the servers for a rerouted message, the lowest first.
type rerouteRank uint8

const (
	rankRoute rerouteRank = iota
	rankOlderRoute
	rankLeaf
	rankHub
	rankGateway
	rankTried
	rankNever
)

// offerToNextServer is offerGroup for a message that this server reroutes.
func (rr *rerouter) offerToNextServer(g *queueGroup, m *Message) offerResult {
	type candidate struct {
		*destination
		rank      rerouteRank
		lastVisit int
		distance  int32
	}
	var candidates []candidate
	start := rr.random.below(len(g.members))
	for i := range g.members {
		c := candidate{destination: &g.members[(start+i)%len(g.members)]}
		c.rank = rr.rankForRerouting(g, c.destination, m.trail)
		c.lastVisit = m.trail.LastVisit(c.sub.target.peer.hash)
		if gateway := c.sub.target.peer.Gateway; gateway != nil {
			c.distance = gateway.Distance.Load()
		}
		if c.rank != rankNever {
			candidates = append(candidates, c)
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int {
		return cmp.Or(
			cmp.Compare(a.rank, b.rank), cmp.Compare(a.lastVisit, b.lastVisit), cmp.Compare(a.distance, b.distance),
		)
	})
	if len(candidates) > 0 && rr.returnsToSender(g, m) {
		rr.returnToSender(g, m)
		return offerResult{accepted: true}
	}
	var result offerResult
	for i := 0; i < len(candidates) && !result.accepted; i++ {
		result = result.merge(rr.deliverer.offer(candidates[i].destination, m))
	}
	return result
}

// returnsToSender reports whether m is a request that the server which has sent it should reroute itself. Only that
// server's connections are sure to carry the interest in the reply subject ahead of the request.
func (rr *rerouter) returnsToSender(g *queueGroup, m *Message) bool {
	from := rr.from.peer.peer
	return len(m.Reply) > 0 && !peerproto.IsAck(m.Reply) && rr.from.kind == KindRouter && from.Reroutes &&
		!m.trail.Has(from.hash) && from.maySend(m.Subject, g.name())
}

func (rr *rerouter) returnToSender(g *queueGroup, m *Message) {
	d := rr.builder.directTo(new(matchEntry), rr.from.peer, rr.from.account, m.Subject)
	d.frame = &peerFrame{groupsOnly: true, queues: []byte(g.name() + " " + g.name())}
	rr.peers.stageForPeer(d, m)
}

func (rr *rerouter) rankForRerouting(g *queueGroup, d *destination, trail peerproto.Trail) rerouteRank {
	p := d.sub.target.peer
	tried := trail.Has(p.hash)
	leadsFurther := p.Leaf != nil || p.Gateway != nil || d.sub.leaf
	switch {
	case !p.Reroutes && !rr.olderPeerTakes(g, d, trail):
		return rankNever
	case tried && p.Reroutes && (!leadsFurther || trail.HasIdleHop(rr.from.dispatcher.hash, p.hash)):
		return rankNever
	case tried:
		return rankTried
	case p.Gateway != nil:
		return rankGateway
	case p.Leaf != nil && p.Leaf.Spoke:
		return rankHub
	case p.Leaf != nil:
		return rankLeaf
	case !p.Reroutes: // it gets no message that has crossed another kind of connection, so it precedes those
		return rankOlderRoute
	}
	return rankRoute
}

// olderPeerTakes reports whether a message may be rerouted to a server that knows no trails, such as a nats-server.
func (rr *rerouter) olderPeerTakes(g *queueGroup, d *destination, trail peerproto.Trail) bool {
	p := d.sub.target.peer
	// Permissions can keep a wildcard subscription from being announced, and it would still get the message.
	knowsAllPlain := p.Permissions.Load() == nil && p.Imports.Load() == nil
	switch {
	// The message could come back from there without its trail.
	case p.Gateway != nil, p.Leaf != nil && p.Leaf.Spoke:
		return false

	// A leaf node sends nothing back to its hub, but it would run its publish transforms again.
	case p.Leaf != nil:
		return !trail.Has(p.hash) && !trail.CrossedLeaf() && (p.GroupsOnly || !d.hasPlain)

	// The last member here has left. That starts no loop, because the other servers learn of it, and then stop
	// choosing this server.
	case rr.from.kind == KindRouter && !g.announced && (p.GroupsOnly || !d.hasPlain && knowsAllPlain):
		return true

	// The same holds for a hub. The frame looks like that of an entry server, which a nats-server would not understand.
	case rr.from.isSpoke() && !g.announced && p.GroupsOnly:
		return true
	}
	// Such servers pass a message on to a third one under this condition themselves.
	return !trail.Has(p.hash) && !d.hasPlain && !trail.CrossedLeaf() && !trail.Came(peerproto.ViaGateway)
}
