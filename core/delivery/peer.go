package delivery

import (
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// Another server gets each message at most once. The frame implies its plain subscribers, and names the queue groups
// for which it was chosen. Publish transforms, mappings and service imports run on the server where a message enters;
// stream imports and their transforms, and deliver transforms, run on the subscriber's server.

// Peer describes the server behind a target. Only its atomic fields may change after [Target.SetPeer].
type Peer struct {
	Dialect        peerproto.Dialect
	ID, Name       string
	ImpliedAccount bool         // frames do not name the account
	Tracing        bool         // it understands message tracing
	MessageOrigin  bool         // it is a route that takes the origin of a leaf node's messages
	GroupsOnly     bool         // frames to or from it can be for queue groups only; see [peerproto.IsGroupsOnly]
	MarkedGets     bool         // it takes the responses to gets with their mark; see [getresponse]
	Splits         bool         // it keeps the parts of a split message together; see package split
	Audiences      bool         // it exchanges stream marks, and frames that name a [peerproto.Audience]
	Delegated      bool         // it exchanges frames with the mark of [peerproto.AppendDelegated]
	Reroutes       bool         // it exchanges frames with a [peerproto.Trail]
	ClientEvents   bool         // it can keep its clients from publishing client events
	ScreensMarks   bool         // it is a leaf node that keeps its clients from marking messages as publications
	RightMarks     bool         // it passes on only those marks of package jsrights that servers have written
	IsLastRelease  bool         // Until 0.14. It is a route to a server of 0.12.
	JetStream      bool         // it may have streams that this server's stream directory does not list
	Replicates     atomic.Bool  // it may have streams of this server's cluster
	Leaf           *LeafLink    // nil unless it is a leaf node connection
	Gateway        *GatewayLink // nil unless it is an outbound gateway connection
	// Routes is shared by the routes to a server that can move accounts between them, and otherwise nil.
	Routes *RouteSelector
	// Permissions limit the messages from the peer with their publish rules, and those to it with their subscribe
	// rules. Imports has the publish rules that the peer applies to this server's messages. A change of either needs an
	// Invalidate of the accounts' interest.
	Permissions, Imports atomic.Pointer[account.Permissions]
	// Log writes a frame to the trace log while the target is logged.
	Log func(account string, line, payload []byte)
	// Dropped reports messages that were sent to the connection after it closed.
	Dropped func(messages int64)
	// IsSystem reports whether an account is the system account.
	IsSystem func(account string) bool

	hash         string // of Name, in trails
	limits       atomic.Pointer[peerproto.Limits]
	excessLogged atomic.Int64  // Unix nanoseconds
	noted        atomic.Uint32 // a MessageKinds; see NoteMessage
}

// maySend reports whether both servers let a message go to the peer. A subscription with wildcards matches subjects
// that the permissions exclude, so filtering the interest is not enough.
func (p *Peer) maySend(subject []byte, queue string) bool {
	return alsoUnmarked(subject, func(name []byte) bool {
		return !p.Permissions.Load().DeliveryDenied(name, queue) && p.Imports.Load().CanPublish(name)
	})
}

// mayReceive reports whether the peer may send a message.
func (p *Peer) mayReceive(subject []byte) bool {
	if p.Leaf != nil {
		return p.Leaf.Gate.MayReceive(subject)
	}
	return alsoUnmarked(subject, p.Permissions.Load().CanPublish)
}

// SetPeer makes the target another server. It must precede the target's subscriptions.
func (t *Target) SetPeer(p *Peer) {
	p.hash = replypath.Hash(p.Name)
	t.peer = p
}

// Peer returns the server behind the target, or nil.
func (t *Target) Peer() *Peer { return t.peer }

// SetPeerWeight changes the number of queue members that a peer's subscription stands for.
func (s *Subscription) SetPeerWeight(n int) {
	s.peerWeight.Store(int32(n))
	s.Invalidate()
	s.countForRoutes(false)
	s.countForLeafs(false)
	if shadows := s.shadows.Load(); shadows != nil {
		for _, shadow := range *shadows {
			shadow.SetPeerWeight(n)
		}
	}
}

// RemovePeerInterest removes many of the account's subscriptions that belong to peers.
func (a *Account) RemovePeerInterest(subs []*Subscription) {
	for _, sub := range subs {
		sub.closed.Store(true)
		sub.removeShadows()
	}
	listOf(a.interest).RemoveBatch(subs)
}

// routed reports whether the entry is for messages as they arrive from a peer. A response that crosses into the
// requester's account counts as published here.
func (e *matchEntry) routed(from *profile) bool {
	return from.isPeer() && e.scope == nil && !e.returned
}

func (g *queueGroup) name() string { return g.members[0].sub.queue }

func (g *queueGroup) namedIn(m *Message) bool {
	return peerproto.HasQueue(m.queues, g.name()) || string(m.queues) == string(everyQueue)
}

// peerFrame collects what the current message owes to a server that several of an entry's destinations lead to.
type peerFrame struct {
	origin     uint64
	groupsOnly bool
	first      *destination // nil while nothing is owed
	queues     []byte
}
