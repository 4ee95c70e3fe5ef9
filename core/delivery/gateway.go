package delivery

import (
	"cmp"
	"slices"
	"sync/atomic"
)

// The server where a message enters sends it once to each other cluster that has interest. The server that receives it
// from the gateway distributes it in its own cluster, and never to a third. A queue group is served by another cluster
// only if this one has no member that accepts the message, and then by the nearest.

// GatewayLink describes an outbound gateway connection.
type GatewayLink struct {
	Cluster     string // of the other side
	ReplyPrefix []byte // that of [Gateways]
	// Distance orders the gateways for queue groups, the lowest first. A change needs an Invalidate of the accounts'
	// interest.
	Distance atomic.Int32
}

// Gateways is what a dispatcher needs to know of the server's gateways. It is immutable.
type Gateways struct {
	// ReplyPrefix leads a response from another cluster back to this server. See [replypath.Prefix].
	ReplyPrefix []byte
	// Outbound returns the connection to the cluster with the given [replypath.Hash], or nil.
	Outbound func(cluster []byte) *Target
	// Route returns the route that carries an account to the server whose ID has the given [replypath.Hash], or nil.
	Route func(server []byte, a *Account) *Target
}

// SetGateways enables the mapping of replies across gateways.
func (d *Dispatcher) SetGateways(g *Gateways) { d.gateways.Store(g) }

// gatewayRank follows the ranks of all queue members in this cluster and behind its leaf nodes.
const gatewayRank = maxQueueRank + 1

// fromRoute reports whether the entry is for messages as they arrive from another server of this cluster.
func (e *matchEntry) fromRoute(from *profile) bool { return e.routed(from) && from.kind == KindRouter }

// reachesGateways reports whether the entry's messages enter the super-cluster at this server.
func (e *matchEntry) reachesGateways(from *profile) bool { return !e.routed(from) || from.isLeaf() }

// addGatewayMembers appends the members in other clusters to a queue group, the nearest first.
func (eb *entryBuilder) addGatewayMembers(e *matchEntry, g *queueGroup, subs []*Subscription) {
	local := len(g.members)
	for _, sub := range subs {
		if p := sub.target.peer; p != nil && p.Gateway != nil && eb.reaches(e, sub) {
			g.members = append(g.members, eb.newDestination(e, sub))
		}
	}
	if len(g.members) == local {
		return
	}
	slices.SortFunc(g.members[local:], func(a, b destination) int {
		return cmp.Compare(a.sub.target.peer.Gateway.Distance.Load(), b.sub.target.peer.Gateway.Distance.Load())
	})
	g.preferred = max(g.preferred, 1)
}
