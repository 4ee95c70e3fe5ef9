package delivery

import (
	"hash/maphash"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/sdk/auth"
)

// A leaf node connection joins two systems that share no configuration. So, unlike a route, it behaves like a client
// at both ends: its messages pass mappings, publish transforms and service imports, and its interest reaches through
// stream imports. Like a route, it carries each message once, with the names of the queue groups that it is for.

// LoopPrefix begins the subjects by which servers find loops of leaf node connections. Local subscriptions to them are
// not announced, since a server closes the connection that brings its own subject back.
const LoopPrefix = "$LDS."

// LeafLink describes a leaf node connection. It is immutable.
type LeafLink struct {
	Account       *Account
	RemoteAccount string // the name of the account on the other side, or ""
	Cluster       string // of the other side, or ""
	// Type and User describe the connection to deliver transforms. User is empty if this side has logged in there.
	Type auth.ConnectionType
	User string
	// Spoke is set if the other side is the hub. Its interest and its messages then stay off this server's routes.
	Spoke bool
	// Isolated keeps the interest of other leaf nodes from this one.
	Isolated bool
	// EntryGroup is set if Spoke is and this server has a cluster; see [leafshare.EntryGroup].
	EntryGroup string
	Gate       LeafGate
	// Hub is set if Spoke is and the other side takes requests to hold messages.
	Hub Hub
	// Pauser is set if the other side is the spoke, and takes requests to pause its clients.
	Pauser Pauser
}

// LeafGate holds the permissions of a leaf node connection. A change of its answers needs an Invalidate of
// the accounts' interest.
type LeafGate interface {
	CopyGate
	// MaySend reports whether a message may go to a subscription of the other side.
	MaySend(subject []byte, queue string) bool
	// HasDenyList reports whether Denies can be true.
	HasDenyList() bool
	// Denies reports whether a deny list keeps the messages that are stored under a subject from the other side.
	Denies(stored []byte) bool
	// HiddenSubjects returns the patterns for which Denies is true.
	HiddenSubjects() []string
	// MayReceive reports whether the other side may send a message.
	MayReceive(subject []byte) bool
	// Holder returns the permissions of the other side's user if they have rights, which MayReceive ignores, or nil.
	Holder() *account.Permissions
	// LetsIn is MayReceive without the permissions of that user.
	LetsIn(subject []byte) bool
	// MayReceiveAll is MayReceive for every subject of a pattern.
	MayReceiveAll(pattern string) bool
	// MayPublishEverything reports whether the user of the other side has no publish permissions.
	MayPublishEverything() bool
	// MayJoin reports whether the other side sends a subject to a queue group on this side.
	MayJoin(subject []byte, group string) bool
	// UserRights returns the subjects on which the user of the other side may publish.
	UserRights() rights.Set
	// MayPresent reports whether the other side may name a subject as the stored subject of a consumer's delivery.
	MayPresent(subject []byte) bool
	// TracksReplies reports whether Sending must see the reply subject of every request, to permit its response.
	TracksReplies() bool
	// Sending sees the reply subject of every consumer's delivery in any case.
	Sending(reply []byte)
	// SendingTrace sees the destination of every trace of changes, whose events are the responses to it.
	SendingTrace(destination []byte)
}

// leafLink returns the leaf node connection behind the target, or nil.
func (t *Target) leafLink() *LeafLink {
	if t.peer == nil {
		return nil
	}
	return t.peer.Leaf
}

// everyQueue is the queue list of a message that is for all groups. No parsed list looks like it.
var everyQueue = []byte{' '}

var shadowSeed = maphash.MakeSeed()

// shadowKey identifies the frames for a leaf node's subscription under the subject that a stream import produces.
func shadowKey(sub *Subscription, name []byte) uint64 {
	return sub.origin ^ maphash.Bytes(shadowSeed, name)
}

// frameKey is equal for destinations that share a frame.
func (d *destination) frameKey() uint64 {
	if d.shadow != nil {
		return shadowKey(d.sub, d.name)
	}
	return d.sub.origin
}
