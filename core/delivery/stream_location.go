package delivery

import (
	"cmp"

	"github.com/trellismq/trellis/core/delivery/leaderqueue"
)

// A stream's leader is sought only where its servers are, so interest elsewhere is that of subscribers. Across a leaf
// node connection, any interest may lead to it: messages can be renamed and relayed there, and interest withheld.

// mayLeadTo reports whether a stream may be reached through the gateway.
func (g *GatewayLink) mayLeadTo(stream *leaderqueue.Subject) bool {
	return stream.MayBeAnywhere() || stream.MayBeIn(g.Cluster)
}

// hasAcrossLeaf reports whether a stream is on the other side of a leaf node connection.
func (p *Peer) hasAcrossLeaf(stream *leaderqueue.Subject) bool {
	return stream.MayBeAnywhere() && (p.Leaf.Spoke || stream.MayBeIn(cmp.Or(p.Leaf.Cluster, p.Name)))
}

// mayLeadTo reports whether a plain subscription may lead to the stream's leader. stream is nil if it is unknown.
func (s *Subscription) mayLeadTo(stream *leaderqueue.Subject) bool {
	peer, marked := s.target.peer, s.streamMark.Load()
	switch {
	case peer == nil || s.shadowOf != nil:
		return marked
	case stream == nil:
		return marked || s.isBehindLeaf()
	case s.isBehindLeaf():
		return stream.MayBeAnywhere()
	case peer.Gateway != nil:
		return stream.MayBeAnywhere() || marked && peer.Gateway.mayLeadTo(stream)
	}
	return marked && s.subject == stream.Pattern
}

// leadsTo is mayLeadTo for a subscription that is known to be a stream's, on a server of this cluster.
func (s *Subscription) leadsTo(stream *leaderqueue.Subject) bool {
	peer := s.target.peer
	isExact := peer == nil || peer.Audiences && peer.Gateway == nil
	return isExact && s.streamMark.Load() && s.mayLeadTo(stream)
}

// isBehindLeaf reports whether the interest has reached this cluster over a leaf node connection.
func (s *Subscription) isBehindLeaf() bool { return s.leaf || s.target.leafLink() != nil }
