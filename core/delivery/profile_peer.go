package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// This file has what the profile of another server says about the way of its messages.

// fromCluster reports whether the current message comes from the leaf node cluster that sub belongs to.
func (pr *profile) fromCluster(sub *Subscription) bool {
	return sub.cluster != "" && sub.cluster == string(pr.cluster) && sub.account == pr.account
}

// isForOriginCluster reports whether m is on the hub's side, and may go only to the leaf cluster that has returned it.
// Groups of the same name elsewhere would not get it if that cluster had all its routes.
func (pr *profile) isForOriginCluster(m *Message) bool {
	switch {
	case !m.trail.Came(peerproto.ViaEntry):
		return false
	case pr.isLeaf():
		return !pr.leaf.Spoke
	}
	return !m.trail.ReturnsToHub() // it has come over a route, and the last server is on the hub's side
}

// entersElsewhere reports whether another server of this leaf cluster also transforms a message from the hub, and has
// the effects for all.
func (pr *profile) entersElsewhere(m *Message) bool {
	return m.arrival.Entry == leafshare.EntryElsewhere && pr.leaf.EntryGroup != ""
}

// isEntryServer reports whether the source's peer is a server that adds and takes entry prefixes.
func (pr *profile) isEntryServer() bool {
	return pr.kind == KindRouter && pr.peer.peer.GroupsOnly && pr.dispatcher.gateways.Load() == nil
}

func (pr *profile) addEntryPrefix(m *Message) {
	if len(m.Reply) > 0 && m.replyPrefix == nil && !peerproto.IsAck(m.Reply) && pr.dispatcher.gateways.Load() == nil {
		m.replyPrefix, m.Tail = &entryPrefix, nil
	}
}

// relaysResponse reports whether a message from a route goes on to the hub, as a nats-server expects for the response
// to an imported service. A server with entry groups has sent it there itself, or returns it through the entry server.
func (pr *profile) relaysResponse(name []byte) bool {
	return !pr.peer.peer.GroupsOnly && bytes.HasPrefix(name, []byte(responsePrefix))
}
