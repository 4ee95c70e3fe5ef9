package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// This file has the part of an entryBuilder that finds the destinations on other servers.

// reachesPeer is reaches for the subscription of a peer. A message from a route goes on to another route only if it is
// rerouted.
func (eb *entryBuilder) reachesPeer(e *matchEntry, sub *Subscription) bool {
	if e.share&leafshare.Rerouting != 0 {
		return eb.reachesForRerouting(e, sub)
	}
	if sub.target.peer.Leaf != nil {
		return eb.reachesLeaf(e, sub)
	}
	if eb.from.isLeaf() && !eb.leafReachesServer(e, sub) {
		return false
	}
	if sub.target.peer.Gateway != nil && !e.reachesGateways(eb.from) {
		return false
	}
	if e.fromRoute(eb.from) || !sub.target.peer.maySend(e.subject, sub.queue) {
		return false
	}
	if sub.queue != "" {
		return true
	}
	if slices.Contains(eb.plainPeers, sub.origin) {
		return false
	}
	eb.plainPeers = append(eb.plainPeers, sub.origin)
	return true
}

// reachesLeaf is reaches for the subscription of a leaf node connection, or its shadow.
func (eb *entryBuilder) reachesLeaf(e *matchEntry, sub *Subscription) bool {
	link, name, key := sub.target.peer.Leaf, e.subject, sub.origin
	shadow := sub.shadowOf
	if shadow != nil {
		name = shadow.stream.AppendLocal(nil, e.subject)
		key = shadowKey(shadow.parent, name)
	}
	switch routed := e.routed(eb.from) && e.share&leafshare.Rerouting == 0; {
	case shadow != nil && (e.scope != nil || len(name) == 0): // a mapping function can leave nothing of a subject
		return false
	case routed && eb.from.kind == KindRouter && link.Spoke && !eb.from.relaysResponse(name):
		return false // the entry server has its own connection to the hub
	case routed && eb.from.isLeaf() && shadow == nil && (link == eb.from.leaf || eb.from.fromCluster(sub)):
		return false
	case !link.Gate.MaySend(name, sub.queue), link.hidesReply(sub, name):
		return false
	}
	if sub.queue == "" {
		if slices.Contains(eb.plainPeers, key) {
			return false
		}
		eb.plainPeers = append(eb.plainPeers, key)
	}
	// Messages from other servers may have an origin to compare, and imported requests a header to adjust.
	e.checked = e.checked || e.scope != nil || eb.from.isRouteOrGateway() || link.Gate.TracksReplies() ||
		e.adjustsCopies(sub)
	return true
}

// leafReachesServer reports whether a message from a leaf node may go to the subscription of a route or gateway.
func (eb *entryBuilder) leafReachesServer(e *matchEntry, sub *Subscription) bool {
	return !e.routed(eb.from) ||
		!eb.from.fromCluster(sub) && (!eb.from.leaf.Spoke || sub.target.kind != KindRouter || e.share != 0)
}

// appendPeerPrefix appends the start of the frames for a peer's subscription. On a route, a message from a leaf node
// names its cluster, so that no server sends it back there.
func (eb *entryBuilder) appendPeerPrefix(e *matchEntry, dst []byte, d *destination, name []byte) []byte {
	p, account := d.staged.target.peer, d.sub.account.name
	if p.ImpliedAccount {
		account = ""
	}
	if eb.from.isLeaf() && eb.from.leaf.Cluster != "" && e.scope == nil && p.MessageOrigin {
		return peerproto.AppendOriginPrefix(dst, eb.from.leaf.Cluster, account, name)
	}
	return peerproto.AppendPrefix(dst, account, name)
}

// directTo returns a destination for messages that a peer gets without having subscribed.
func (eb *entryBuilder) directTo(e *matchEntry, target *Target, a *Account, name []byte) *destination {
	sub := &Subscription{target: target, account: a}
	d := &destination{sub: sub, staged: eb.output.stagedFor(eb.guard.targetFor(sub)), command: e.command}
	d.prefix = eb.appendPeerPrefix(e, nil, d, name)
	return d
}

// hasReceiverBehindLeaf reports whether the other side of the source's connection, or its cluster, wants a subject.
func (eb *entryBuilder) hasReceiverBehindLeaf(name []byte) bool {
	found := eb.match(eb.from.account, name)
	isBehindLeaf := func(sub *Subscription) bool { return sub.target == eb.from.own || eb.from.fromCluster(sub) }
	return anySubscription(found, isBehindLeaf)
}

// peerRank is queueRank for the subscription of a peer.
func peerRank(sub *Subscription) int {
	switch {
	case sub.target.peer.Leaf != nil:
		return 1
	case sub.target.peer.Gateway != nil:
		return gatewayRank
	case sub.leaf:
		return 1
	}
	return 0
}

// mergePeers gives the destinations of each server with queue members a common frame.
func (e *matchEntry) mergePeers() {
	e.peers = nil
	if len(e.plain) == 0 && len(e.queues) == 1 && e.share == 0 {
		return
	}
	find := func(d *destination) int {
		return slices.IndexFunc(e.peers, func(f *peerFrame) bool { return f.origin == d.frameKey() })
	}
	for i := range e.queues {
		for j := range e.queues[i].members {
			if d := &e.queues[i].members[j]; d.sub.target.peer != nil {
				if find(d) < 0 {
					groupsOnly := d.sub.target.peer.excludesPlain(e.share)
					e.peers = append(e.peers, &peerFrame{origin: d.frameKey(), groupsOnly: groupsOnly})
				}
				d.frame = e.peers[find(d)]
			}
		}
	}
	for i := 0; i < len(e.plain) && e.peers != nil; i++ {
		if d := &e.plain[i]; d.sub.target.peer != nil && find(d) >= 0 {
			d.frame = e.peers[find(d)]
		}
	}
}

// weigh computes the cumulative weights of the preferred members, if a peer or a crowd is among them.
func (g *queueGroup) weigh() {
	preferred := g.members[:g.preferred]
	if !slices.ContainsFunc(preferred, func(d destination) bool { return d.sub.target.peer != nil || d.crowd != nil }) {
		return
	}
	total := uint64(0)
	for i := range preferred {
		total += uint64(max(preferred[i].sub.peerWeight.Load(), 1)) + uint64(preferred[i].crowd.omitted())
		g.weights = append(g.weights, total)
	}
}
