package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/internal/latency"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject"
)

// maxOpenSplits bounds the incomplete messages of one peer in one account.
const maxOpenSplits = 4096

// peerInput handles what only the frames of other servers have: reply prefixes, and the marks of split messages.
type peerInput struct {
	from     *profile
	builder  *entryBuilder
	output   *output
	splitter *splitter

	openSplits map[uint64]*splitMessage // the peer's incomplete messages, by ID
}

// PublishRouted delivers a message from the source's peer to the plain subscribers, and to one member of each group
// in queues, a list separated by spaces.
func (s *Source) PublishRouted(m *Message, queues []byte) {
	if len(queues) > 0 && s.peerInput.receiveMarked(m, queues, func(queues []byte) { s.PublishRouted(m, queues) }) {
		return
	}
	s.count(m)
	m.audience = peerproto.Everyone
	if len(queues) > 0 && s.from.peer.peer.Audiences {
		m.audience, queues = peerproto.CutAudience(queues)
	}
	queues, m.delegated = s.from.peer.peer.cutDelegatedMark(queues)
	m.trail, queues = s.from.peer.peer.cutTrail(queues)
	m.queues, m.share = queues, 0
	s.peerInput.takeReplyPrefix(m)
	s.batch.classify(m)
	if latency.IsMeasured(m.Reply) {
		s.from.dispatcher.latency.TrackRequest(s.from.account.name, m.Reply)
	}
	if replypath.HasPrefix(m.Subject) {
		if g := s.from.dispatcher.gateways.Load(); g != nil || s.from.isEntryServer() {
			s.publishReturned(g, m)
			return
		}
	}
	if m.isRerouted() {
		m.share = reroutedShare
	} else if s.from.peer.peer.forGroupsOnly(queues) {
		m.share = leafshare.NoPlain
	}
	e := s.matcher.lookup(m.Subject)
	m.inferDelegated(e)
	switch {
	case e.gated:
	case m.HeaderSize > 0 && s.tracer.mayRequestTrace(m.Header()):
		s.deliverRoutedTraced(e, m)
	case s.deferrer.mayDefer(e):
		s.deferrer.deliverInPhases(e, m)
	case e.shape == shapeQueue && len(queues) == 0 && m.audience != peerproto.StreamOnly:
	case m.StoredSubject == nil && m.share == 0:
		s.deliverer.deliver(e, m)
	default:
		s.deliverer.deliverStored(e, m)
	}
}

// publishReturned handles a message from a route or gateway whose subject has a prefix. g is nil without gateways.
func (s *Source) publishReturned(g *Gateways, m *Message) {
	if g != nil && string(replypath.ClusterHash(m.Subject)) != string(replypath.ClusterHash(g.ReplyPrefix)) {
		return
	}
	name := m.Subject[replypath.PrefixLen:]
	if !s.from.peer.peer.mayReceive(name) {
		return
	}
	server := replypath.ServerHash(m.Subject)
	if s.from.kind == KindGateway && string(server) != string(replypath.ServerHash(g.ReplyPrefix)) {
		if route := g.Route(server, s.from.account); route != nil {
			if route.peer.maySend(name, "") {
				e := s.matcher.scratchForReturned()
				s.peers.stageForPeer(s.builder.directTo(e, route, s.from.account, m.Subject), m)
			}
			return
		}
	}
	m.Subject = name
	e := s.matcher.returnedEntry(name)
	m.inferDelegated(e)
	if s.tracer.mayTrace(m) {
		s.deliverRoutedTraced(e, m)
	} else {
		s.deferrer.deliverInPhases(e, m)
	}
}

// deliverRoutedTraced delivers a routed message that may be traced. The entry server has checked the permissions and
// decided the sampling.
func (s *Source) deliverRoutedTraced(e *matchEntry, m *Message) {
	h := msgtrace.ParseHeaders(m.Header())
	t := msgtrace.New(s.from.account.name, h, len(m.Payload), s.from.dispatcher.config.Clock.Now)
	t.Hop, t.Only = h.Get(msgtrace.HopHeader), t.Destination != "" && h.TraceOnly()
	if rule := s.from.account.Trace(); t.Destination == "" && h.External() && rule != nil {
		t.Destination = rule.Destination
	}
	switch {
	case t.Destination == msgtrace.Disabled:
		s.deferrer.deliverInPhases(e, m)
	case subject.ValidPublish(t.Destination) && h.Get(msgtrace.OriginHeader) == "":
		s.deferrer.awaitDeferred(e) // each server reports one event, so the message cannot have two phases
		t.Ingress(s.from.peer.peerEndpoint(), m.Subject)
		s.tracer.record(t, func() { s.deliverer.deliverTraceable(e, m) })
	case !t.Only:
		s.deferrer.deliverInPhases(e, m)
	}
}

// SetOrigin names the leaf node cluster from which the following routed messages come, if any.
func (s *Source) SetOrigin(cluster []byte) {
	if string(cluster) != string(s.from.cluster) {
		s.deliverer.output.endRun()
		s.from.cluster = append(s.from.cluster[:0], cluster...)
	}
}

// takeReplyPrefix removes any prefix from the reply of a peer's message, and remembers it. The prefixes of a leaf node
// that is not the hub are ignored, since they would let it divert the messages on any subject.
func (pi *peerInput) takeReplyPrefix(m *Message) {
	m.replyPrefix = nil
	if !replypath.HasPrefix(m.Reply) {
		return
	}
	prefix := (*[replypath.PrefixLen]byte)(m.Reply)
	m.Reply = m.Reply[replypath.PrefixLen:]
	// The next server would find an unchecked stored subject behind a further prefix.
	for pi.from.isLeaf() && replypath.HasPrefix(m.Reply) {
		m.Reply = m.Reply[replypath.PrefixLen:]
	}
	m.Reply, m.StoredSubject = peerproto.SplitAck(m.Reply)
	m.Tail = nil
	if pi.from.isHub() {
		return
	}
	path := replypath.Path{Prefix: *prefix, Expiry: pi.from.link.BatchTime + int64(replypath.Window)}
	m.replyPrefix = prefix
	if pi.from.isLeaf() {
		path.Via = pi.from.peer
	} else if pi.from.isEntryServer() {
		if pi.hubWants(m.Reply) {
			return
		}
		path.Via = pi.from.peer
	}
	pi.from.account.replies.Remember(m.Reply, path)
}

// hubWants reports whether a hub of this server has a plain subscription to a subject.
func (pi *peerInput) hubWants(name []byte) bool {
	found := pi.builder.match(pi.from.account, name)
	return slices.ContainsFunc(found.Plain, func(sub *Subscription) bool {
		link := sub.target.leafLink()
		return link != nil && link.Spoke
	})
}

// receiveMarked handles a peer's frame if it belongs to a split message, and reports whether it does. For a part it
// calls publish with the queue list that remains.
func (pi *peerInput) receiveMarked(m *Message, queues []byte, publish func(queues []byte)) bool {
	mark, queues, found := split.CutMark(queues)
	if !found || !pi.from.peer.peer.Splits || pi.splitter.current != nil {
		return false
	}
	if mark.ID == 0 {
		if r := pi.from.account.responses.find(m.Subject); r != nil && r.collect != nil {
			r.collect(pi.output, m)
		}
		return true
	}
	sm := pi.openSplits[mark.ID]
	if sm == nil {
		sm = new(splitMessage)
	}
	if mark.Parts > 0 {
		delete(pi.openSplits, mark.ID)
		pi.receiveEnd(sm, m, mark)
		return true
	}
	sm.received++
	m.Tail = nil
	pi.splitter.deliverParts(sm, func() { publish(queues) })
	switch {
	case pi.openSplits == nil:
		pi.openSplits = map[uint64]*splitMessage{mark.ID: sm}
	case len(pi.openSplits) < maxOpenSplits || sm.received > 1:
		pi.openSplits[mark.ID] = sm
	default:
		sm.failure = "too many split messages are incomplete"
		pi.splitter.finishSplit(sm, nil)
	}
	return true
}

func (pi *peerInput) receiveEnd(sm *splitMessage, m *Message, mark split.Mark) {
	pi.output.endRun()
	pi.takeReplyPrefix(m)
	if sm.received != mark.Parts {
		sm.failure = "one of its parts did not reach the stream's server"
	}
	if mark.Parts == split.Aborted { // the server that has aborted it responds, and knows why
		for _, h := range sm.holders {
			h.answers = false
		}
	}
	pi.splitter.finishSplit(sm, m.Reply)
}

// abortSplits ends the incomplete messages of a peer that is gone, so that other servers stop waiting for them.
func (pi *peerInput) abortSplits() {
	for _, sm := range pi.openSplits {
		sm.failure = "a connection between servers was closed"
		pi.splitter.finishSplit(sm, nil)
	}
	pi.openSplits = nil
}
