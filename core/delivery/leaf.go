package delivery

import (
	"bytes"
	"hash/maphash"
	"slices"

	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/transform"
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
	// MayReceive reports whether the other side may send a message.
	MayReceive(subject []byte) bool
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
	Sending(reply []byte)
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

// PublishFromLeaf is Publish for a message that is for the plain subscribers and for the groups in queues. The gate
// judges the subject as sent; the sender's UseResponse and DeniedSubject deal with a refusal.
func (p *Publisher) PublishFromLeaf(m *Message, queues []byte) netio.Status {
	s := &p.source
	if status, marked := p.publishMarked(m, queues); marked {
		return status
	}
	queues, m.delegated = s.peer.peer.cutDelegatedMark(queues)
	m.trail, queues = s.peer.peer.cutTrail(queues)
	s.takeReplyPrefix(m)
	s.classify(m)
	m.schedules = false
	if m.HeaderSize > 0 && s.hasForgedMark(m) {
		*m = *m.withoutMark()
	}
	if s.stagesActive() && s.isHub() {
		s.screenFromLeaf(m)
	}
	if replypath.HasPrefix(m.Subject) { // a response that no other server has delivered
		m.Subject, queues = m.Subject[replypath.PrefixLen:], everyQueue
	}
	e := s.matcher.lookup(m.Subject)
	if e.gated && !e.useResponse(s, m) {
		s.sender.DeniedSubject(m.Subject)
		s.reportRefusal()
		return netio.More
	}
	if s.deniesLeafReply(e, m) {
		p.logDelegation(m.Subject, m.Reply)
		return netio.More
	}
	m.inferDelegated(e)
	m.queues, m.share = queues, 0
	m.arrival = leafshare.Arrival{}
	if m.repeatsTransforms(e) || m.isRerouted() && s.isHub() && !s.admitRerouted(e, m) {
		return netio.More
	}
	mayRename := e.mapping != nil || e.stage != nil
	if mayRename || len(e.services) > 0 || len(queues) > 0 {
		e = s.assignShare(e, m)
		if e == nil {
			return netio.More
		}
		m.inferDelegated(e) // a mapping may have made an ordinary subject of a command
	}
	if (m.HeaderSize > 0 || m.StoredSubject != nil) && !s.admitCopy(e, m) {
		return netio.More
	}
	m.repeated = e.stage != nil && p.countMQTTForm(m)
	if m.StoredSubject != nil {
		p.checkStoredSubject(e, m)
	} else if m.share == 0 && !mayRename {
		return p.Publish(m)
	}
	return p.publishOrQueue(e, m)
}

// SetOrigin names the leaf node cluster from which the following routed messages come, if any.
func (s *Source) SetOrigin(cluster []byte) {
	if string(cluster) != string(s.cluster) {
		s.output.endRun()
		s.cluster = append(s.cluster[:0], cluster...)
	}
}

// fromCluster reports whether the current message comes from the leaf node cluster that sub belongs to.
func (s *Source) fromCluster(sub *Subscription) bool {
	return sub.cluster != "" && sub.cluster == string(s.cluster) && sub.account == s.account
}

// reachesLeaf is reaches for the subscription of a leaf node connection, or its shadow.
func (e *matchEntry) reachesLeaf(s *Source, sub *Subscription) bool {
	link, name, key := sub.target.peer.Leaf, e.subject, sub.origin
	shadow := sub.shadowOf
	if shadow != nil {
		name = shadow.stream.AppendLocal(nil, e.subject)
		key = shadowKey(shadow.parent, name)
	}
	switch routed := e.routed(s) && e.share&leafshare.Rerouting == 0; {
	case shadow != nil && (e.scope != nil || len(name) == 0): // a mapping function can leave nothing of a subject
		return false
	case routed && s.kind == KindRouter && link.Spoke && !s.relaysResponse(name):
		return false // the entry server has its own connection to the hub
	case routed && s.isLeaf() && shadow == nil && (link == s.leaf || s.fromCluster(sub)):
		return false
	case !link.Gate.MaySend(name, sub.queue):
		return false
	}
	if mt := &s.matcher; sub.queue == "" {
		if slices.Contains(mt.plainPeers, key) {
			return false
		}
		mt.plainPeers = append(mt.plainPeers, key)
	}
	// Messages from other servers may have an origin to compare, and imported requests a header to adjust.
	e.checked = e.checked || e.scope != nil || s.isRouteOrGateway() || link.Gate.TracksReplies() ||
		e.adjustsCopies(sub)
	return true
}

// relaysResponse reports whether a message from a route goes on to the hub, as a nats-server expects for the response
// to an imported service. A server with entry groups has sent it there itself, or returns it through the entry server.
func (s *Source) relaysResponse(name []byte) bool {
	return !s.peer.peer.GroupsOnly && bytes.HasPrefix(name, []byte(responsePrefix))
}

// leafReachesServer reports whether a message from a leaf node may go to the subscription of a route or gateway.
func (e *matchEntry) leafReachesServer(s *Source, sub *Subscription) bool {
	return !e.routed(s) ||
		!s.fromCluster(sub) && (!s.leaf.Spoke || sub.target.kind != KindRouter || e.share != 0)
}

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

// appendPeerPrefix appends the start of the frames for a peer's subscription. On a route, a message from a leaf node
// names its cluster, so that no server sends it back there.
func (e *matchEntry) appendPeerPrefix(dst []byte, s *Source, d *destination, name []byte) []byte {
	p, account := d.staged.target.peer, d.sub.account.name
	if p.ImpliedAccount {
		account = ""
	}
	if s.isLeaf() && s.leaf.Cluster != "" && e.scope == nil && p.MessageOrigin {
		return peerproto.AppendOriginPrefix(dst, s.leaf.Cluster, account, name)
	}
	return peerproto.AppendPrefix(dst, account, name)
}

// sendToLeaf sends m, or what the hooks of a stream import made of it.
func (s *Source) sendToLeaf(d *destination, m *Message) {
	if m.transformed.outputsOf(d.hook) != nil {
		s.egress.eachOutput(d, m, func(next *Message, item *pipeline.Item) {
			to := d
			if item.Changed&transform.Subject != 0 {
				if m.delegated && isCommand(item.Subject) { // an import has renamed the output of a transform
					s.reportRefusedCommand(d.sub.account.name, item.Subject)
					return
				}
				to = new(*d)
				to.count, to.prefix = 0, peerproto.AppendPrefix(nil, "", item.Subject)
			}
			s.stageForLeaf(to, next)
		})
		return
	}
	if d.sub.target.shifts.Load() != nil {
		m = s.egress.renumber(d, m)
	}
	s.stageForLeaf(d, m)
}

func (s *Source) stageForLeaf(d *destination, m *Message) {
	m = d.copyForLeaf(m)
	if m == nil {
		return
	}
	link := d.sub.target.peer.Leaf
	if len(m.Reply) > 0 {
		link.Gate.Sending(m.Reply)
	}
	if m.HeaderSize > 0 && link.RemoteAccount != "" && (m.requester != nil || s.isRouteOrGateway()) {
		m = withRequestAccount(m, link.RemoteAccount)
	}
	s.stageForPeer(d, m)
}

// withRequestAccount returns m with the account in its request info replaced, if it has such a header.
func withRequestAccount(m *Message, account string) *Message {
	value := requestinfo.WithAccount(m.Header(), account)
	if value == "" {
		return m
	}
	return new(m.withHeader(requestinfo.Field, value))
}

// continueTrace is startTrace for a message from a leaf node, where the entry server has decided the sampling.
func (s *Source) continueTrace(t *msgtrace.Trace, h msgtrace.Headers, published []byte) (*msgtrace.Trace, bool) {
	t.Hop, t.Only = h.Get(msgtrace.HopHeader), t.Destination != "" && h.TraceOnly()
	if rule := s.account.Trace(); t.Destination == "" && h.External() && rule != nil {
		t.Destination = rule.Destination
	} else if t.Destination == msgtrace.Disabled {
		return nil, true
	} else if !subject.ValidPublish(t.Destination) || !s.leaf.Gate.MayReceive([]byte(t.Destination)) {
		return nil, !t.Only
	}
	t.Ingress(s.peer.peerEndpoint(), published)
	return t, true
}
