package delivery

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/internal/latency"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/leafshare"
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
	RetainDigit    bool         // it knows only the RETAIN flag of [mqttcopy.WithRetainDigit]
	ClientEvents   bool         // it can keep its clients from publishing client events
	ScreensMarks   bool         // it is a leaf node that keeps its clients from marking messages as publications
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
	return !p.Permissions.Load().DeliveryDenied(subject, queue) && p.Imports.Load().CanPublish(subject)
}

// mayReceive reports whether the peer may send a message.
func (p *Peer) mayReceive(subject []byte) bool {
	if p.Leaf != nil {
		return p.Leaf.Gate.MayReceive(subject)
	}
	return p.Permissions.Load().CanPublish(subject)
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

// PublishRouted delivers a message from the source's peer to the plain subscribers, and to one member of each group
// in queues, a list separated by spaces.
func (s *Source) PublishRouted(m *Message, queues []byte) {
	if len(queues) > 0 && s.receiveMarked(m, queues, func(queues []byte) { s.PublishRouted(m, queues) }) {
		return
	}
	s.count(m)
	m.audience = peerproto.Everyone
	if len(queues) > 0 && s.peer.peer.Audiences {
		m.audience, queues = peerproto.CutAudience(queues)
	}
	queues, m.delegated = s.peer.peer.cutDelegatedMark(queues)
	m.trail, queues = s.peer.peer.cutTrail(queues)
	m.queues, m.share = queues, 0
	s.takeReplyPrefix(m)
	s.classify(m)
	if latency.IsMeasured(m.Reply) {
		s.dispatcher.latency.TrackRequest(s.account.name, m.Reply)
	}
	if replypath.HasPrefix(m.Subject) {
		if g := s.dispatcher.gateways.Load(); g != nil || s.isEntryServer() {
			s.publishReturned(g, m)
			return
		}
	}
	if m.isRerouted() {
		m.share = reroutedShare
	} else if s.peer.peer.forGroupsOnly(queues) {
		m.share = leafshare.NoPlain
	}
	e := s.matcher.lookup(m.Subject)
	m.inferDelegated(e)
	switch {
	case e.gated:
	case m.HeaderSize > 0 && s.mayRequestTrace(m.Header()):
		s.deliverRoutedTraced(e, m)
	case s.mayDefer(e):
		s.deliverInPhases(e, m)
	case e.shape == shapeQueue && len(queues) == 0 && m.audience != peerproto.StreamOnly:
	case m.StoredSubject == nil && m.share == 0:
		s.deliver(e, m)
	default:
		s.deliverStored(e, m)
	}
}

// routed reports whether the entry is for messages as they arrive from a peer. A response that crosses into the
// requester's account counts as published here.
func (e *matchEntry) routed(s *Source) bool { return s.isPeer() && e.scope == nil && !e.returned }

func (g *queueGroup) name() string { return g.members[0].sub.queue }

func (g *queueGroup) namedIn(m *Message) bool {
	return peerproto.HasQueue(m.queues, g.name()) || string(m.queues) == string(everyQueue)
}

// reachesPeer is reaches for the subscription of a peer. A message from a route goes on to another route only if it is
// rerouted.
func (e *matchEntry) reachesPeer(s *Source, sub *Subscription) bool {
	if e.share&leafshare.Rerouting != 0 {
		return e.reachesForRerouting(s, sub)
	}
	if sub.target.peer.Leaf != nil {
		return e.reachesLeaf(s, sub)
	}
	if s.isLeaf() && !e.leafReachesServer(s, sub) || sub.target.peer.Gateway != nil && !e.reachesGateways(s) {
		return false
	}
	if e.fromRoute(s) || !sub.target.peer.maySend(e.subject, sub.queue) {
		return false
	}
	if sub.queue != "" {
		return true
	}
	mt := &s.matcher
	if slices.Contains(mt.plainPeers, sub.origin) {
		return false
	}
	mt.plainPeers = append(mt.plainPeers, sub.origin)
	return true
}

// peerRank is queueRank for the subscription of a peer.
func (e *matchEntry) peerRank(s *Source, sub *Subscription) int {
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

// weigh computes the cumulative weights of the preferred members, if a peer is among them.
func (g *queueGroup) weigh() {
	preferred := g.members[:g.preferred]
	if !slices.ContainsFunc(preferred, func(d destination) bool { return d.sub.target.peer != nil }) {
		return
	}
	total := uint64(0)
	for i := range preferred {
		total += uint64(max(preferred[i].sub.peerWeight.Load(), 1))
		g.weights = append(g.weights, total)
	}
}

// pickMember returns the index of a random preferred member, unless one takes all.
func (s *Source) pickMember(g *queueGroup) int {
	if g.takesAll != nil && g.takesAll() {
		return 0
	}
	if len(g.weights) <= 1 {
		return s.randomBelow(g.preferred)
	}
	i, _ := slices.BinarySearch(g.weights, s.random.Uint64()%g.weights[len(g.weights)-1]+1)
	return i
}

// peerFrame collects what the current message owes to a server that several of an entry's destinations lead to.
type peerFrame struct {
	origin     uint64
	groupsOnly bool
	first      *destination // nil while nothing is owed
	queues     []byte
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

// offerPeer sends m to a peer, or adds d to its frame, which sendFrames sends. It refuses m if that is too large.
func (s *Source) offerPeer(d *destination, m *Message) offerResult {
	if d.mayExceed(m, d.sub.key) {
		if cause := s.refuseExcess(d, m); cause != "" {
			return offerResult{excess: cause}
		}
	}
	f := d.frame
	switch {
	case f == nil:
		s.sendToPeer(d, m)
		return offerResult{accepted: true}
	case f.first == nil:
		f.first, f.queues = d, f.queues[:0]
		if f.groupsOnly {
			f.queues = append(f.queues, d.sub.queue...)
		}
	default:
		s.output.countFor(d, 1)
	}
	if len(f.queues) > 0 { // plain destinations come first
		f.queues = append(f.queues, ' ')
	}
	f.queues = append(f.queues, d.sub.queue...)
	return offerResult{accepted: true}
}

func (s *Source) sendFrames(e *matchEntry, m *Message) {
	for _, f := range e.peers {
		if d := f.first; d != nil {
			f.first = nil
			s.sendToPeer(d, m)
		}
	}
}

func (s *Source) sendToPeer(d *destination, m *Message) {
	if d.sub.target.peer.Leaf != nil {
		s.sendToLeaf(d, m)
	} else {
		s.stageForPeer(d, m)
	}
}

func (s *Source) stageForPeer(d *destination, m *Message) {
	if m.kind == verdict.GetResponse && !d.sub.target.peer.MarkedGets {
		m = s.egress.unmarked(m)
	}
	if m.HeaderSize > 0 && d.sub.target.peer.RetainDigit {
		m = m.withRetainDigit()
	}
	if s.trace != nil {
		if m = s.traceHop(d, m); m == nil {
			return
		}
	}
	if d.mayExceed(m, d.queueList()) {
		s.stageLarge(d, m)
	} else {
		s.stageFrame(d, m)
	}
}

// queueList returns the groups that the current message's frame for a peer names.
func (d *destination) queueList() []byte {
	if d.frame != nil {
		return d.frame.queues
	}
	return d.sub.key
}

// withQueues returns a destination like d whose frame has another queue list.
func (d *destination) withQueues(queues []byte) *destination {
	marked := *d
	marked.count = 0
	marked.frame = &peerFrame{queues: queues}
	return &marked
}

// stageFrame stages a message that is within the peer's limits.
func (s *Source) stageFrame(d *destination, m *Message) {
	if len(m.trail) > 0 && d.sub.target.peer.Reroutes && len(d.queueList()) > 0 {
		d = d.withQueues(m.trail.Append(bytes.Clone(d.queueList())))
	}
	if m.needsDelegatedMark() && d.sub.target.peer.Delegated {
		d = d.withQueues(peerproto.AppendDelegated(bytes.Clone(d.queueList())))
	}
	if m.audience != peerproto.Everyone && d.sub.target.peer.Audiences && !d.otherCluster {
		d = d.withQueues(m.audience.Append(bytes.Clone(d.queueList())))
	}
	if s.split != nil { // its mark comes last, because the peer cuts that first
		d = s.partFor(d, m)
		if d == nil {
			return
		}
	}
	if t := d.sub.target; t.logged.Load() {
		line, payload := d.appendPeerLine(nil, m)
		t.peer.Log(d.sub.account.name, line, payload)
	}
	s.output.stage(d, m)
}

// appendPeerFrame appends m for a peer.
func (d *destination) appendPeerFrame(dst []byte, m *Message) []byte {
	t, hasHeader := d.staged.target, m.HeaderSize > 0
	t.peer.NoteMessage(d.sub.account.name, m)
	if m.Tail != nil && d.frame == nil && m.StoredSubject == nil && (!hasHeader || t.headers.Load()) && tailReuse &&
		!peerproto.HasOrigin(d.prefix) && (len(m.Reply) == 0 || t.peer.Gateway == nil) {
		switch queue := d.sub.queue; {
		case queue == "":
			return append(t.peer.Dialect.AppendVerb(dst, d.prefix, hasHeader), m.Tail...)
		case len(m.Reply) == 0:
			dst = append(t.peer.Dialect.AppendVerb(dst, d.prefix, hasHeader), "| "...)
			return append(append(append(dst, queue...), ' '), m.Tail...)
		}
	}
	dst, payload := d.appendPeerLine(dst, m)
	return append(append(dst, payload...), "\r\n"...)
}

// appendPeerLine appends the control line of m for a peer, and returns the payload that must follow.
func (d *destination) appendPeerLine(dst []byte, m *Message) (extended, payload []byte) {
	t := d.staged.target
	line := peerproto.MessageLine{
		Reply: m.Reply, ReplyPrefix: d.replyPrefix(m), Queues: d.queueList(), Stored: m.StoredSubject,
		HeaderSize: m.HeaderSize,
	}
	if payload = m.Payload; !t.headers.Load() {
		line.HeaderSize, payload = 0, m.Body()
	}
	line.Size = len(payload)
	return t.peer.Dialect.AppendMessageLine(dst, d.prefix, &line), payload
}
