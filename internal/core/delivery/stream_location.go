package delivery

import (
	"cmp"
	"maps"
	"slices"
)

// A stream's leader is sought only where its servers are, so interest elsewhere is that of subscribers. Across a leaf
// node connection, any interest may lead to it: messages can be renamed and relayed there, and interest withheld.

// ServerLocation says where a JetStream server is, seen from this one.
type ServerLocation struct {
	Cluster    string // empty if it may be any
	AcrossLeaf bool   // a leaf node connection may lie between the two
}

// SetServerLocations records the locations of the JetStream servers by name. One without a location may be anywhere.
func (d *Dispatcher) SetServerLocations(locations map[string]ServerLocation) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if maps.Equal(d.serverLocations(), locations) {
		return
	}
	d.locations.Store(&locations)
	for _, a := range d.mu.accounts {
		a.interest.Invalidate()
	}
}

func (d *Dispatcher) serverLocations() map[string]ServerLocation {
	if locations := d.locations.Load(); locations != nil {
		return *locations
	}
	return nil
}

// mayBeAnywhere reports whether a server of the stream is across a leaf node connection, or has no known location.
func (p *streamSubject) mayBeAnywhere() bool {
	locations := p.queue.dispatcher.serverLocations()
	return slices.ContainsFunc(*p.servers.Load(), func(server string) bool {
		location, known := locations[server]
		return !known || location.AcrossLeaf
	})
}

// mayBeIn reports whether a server of the stream may be in a cluster.
func (p *streamSubject) mayBeIn(cluster string) bool {
	locations := p.queue.dispatcher.serverLocations()
	return slices.ContainsFunc(*p.servers.Load(), func(server string) bool {
		known := locations[server].Cluster
		return known == "" || known == cluster
	})
}

// mayBeBehind reports whether the stream may be reached through a gateway.
func (p *streamSubject) mayBeBehind(gateway *GatewayLink) bool {
	return p.mayBeAnywhere() || p.mayBeIn(gateway.Cluster)
}

// isAcross reports whether the stream is on the other side of a leaf node connection.
func (p *streamSubject) isAcross(leaf *Peer) bool {
	return p.mayBeAnywhere() && (leaf.Leaf.Spoke || p.mayBeIn(cmp.Or(leaf.Leaf.Cluster, leaf.Name)))
}

// mayBeLedAt reports whether a plain subscription may lead to the stream's leader. p is nil for an unknown stream.
func (p *streamSubject) mayBeLedAt(sub *Subscription) bool {
	peer, marked := sub.target.peer, sub.streamMark.Load()
	switch {
	case peer == nil || sub.shadowOf != nil:
		return marked
	case p == nil:
		return marked || sub.isBehindLeaf()
	case sub.isBehindLeaf():
		return p.mayBeAnywhere()
	case peer.Gateway != nil:
		return p.mayBeAnywhere() || marked && p.mayBeBehind(peer.Gateway)
	}
	return marked && sub.subject == p.pattern
}

// isLedAt is mayBeLedAt for a subscription that is known to be a stream's, on a server of this cluster.
func (p *streamSubject) isLedAt(sub *Subscription) bool {
	peer := sub.target.peer
	isExact := peer == nil || peer.Audiences && peer.Gateway == nil
	return isExact && sub.streamMark.Load() && p.mayBeLedAt(sub)
}

// isBehindLeaf reports whether the interest has reached this cluster over a leaf node connection.
func (s *Subscription) isBehindLeaf() bool { return s.leaf || s.target.leafLink() != nil }
