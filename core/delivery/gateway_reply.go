package delivery

import (
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject"
)

// A request from another cluster may name the way back to its requester; see package replypath.

// takeReplyPrefix removes any prefix from the reply of a peer's message, and remembers it. The prefixes of a leaf node
// that is not the hub are ignored, since they would let it divert the messages on any subject.
func (s *Source) takeReplyPrefix(m *Message) {
	m.replyPrefix = nil
	if !replypath.HasPrefix(m.Reply) {
		return
	}
	prefix := (*[replypath.PrefixLen]byte)(m.Reply)
	m.Reply = m.Reply[replypath.PrefixLen:]
	// The next server would find an unchecked stored subject behind a further prefix.
	for s.isLeaf() && replypath.HasPrefix(m.Reply) {
		m.Reply = m.Reply[replypath.PrefixLen:]
	}
	m.Reply, m.StoredSubject = peerproto.SplitAck(m.Reply)
	m.Tail = nil
	if s.isHub() {
		return
	}
	path := replypath.Path{Prefix: *prefix, Expiry: s.link.BatchTime + int64(replypath.Window)}
	m.replyPrefix = prefix
	if s.isLeaf() {
		path.Via = s.peer
	} else if s.isEntryServer() {
		if s.hubWants(m.Reply) {
			return
		}
		path.Via = s.peer
	}
	s.account.replies.Remember(m.Reply, path)
}

// replyPrefix returns the prefix that the reply of m has on the way to a peer, or nil.
func (d *destination) replyPrefix(m *Message) []byte {
	switch p := d.sub.target.peer; {
	case len(m.Reply) == 0:
	case p.Gateway != nil:
		if d.sub.account.recent.Matches(m.Reply) {
			return p.Gateway.ReplyPrefix
		}
		if m.share&leafshare.Rerouting != 0 && m.replyPrefix != nil && *m.replyPrefix != entryPrefix {
			return m.replyPrefix[:] // a third cluster responds directly to the requester's
		}
	case m.replyPrefix != nil && (p.Leaf == nil || !p.Leaf.Spoke && *m.replyPrefix != entryPrefix):
		return m.replyPrefix[:]
	}
	return nil
}

// findReplyPath returns the only destination of a response on the entry's subject, or nil if it has no path.
func (e *matchEntry) findReplyPath(s *Source, a *Account) *destination {
	path, found := a.replies.Find(e.subject)
	if !found || !e.reachesGateways(s) {
		return nil
	}
	return e.followReplyPath(s, a, path)
}

// followReplyPath is separate so that only a subject with a path pays for moving that to the heap.
func (e *matchEntry) followReplyPath(s *Source, a *Account, path replypath.Path) *destination {
	target, _ := path.Via.(*Target)
	toLeaf := target != nil && target.leafLink() != nil
	if e.returned && !toLeaf {
		return nil
	}
	if g := s.dispatcher.gateways.Load(); target == nil && g != nil {
		target = g.Outbound(replypath.ClusterHash(path.Prefix[:]))
	} else if toLeaf && (target == s.peer && e.routed(s) || !target.peer.Leaf.Gate.MaySend(e.subject, "")) {
		return nil
	}
	if target == nil || target.closed.Load() || !target.peer.maySend(e.subject, "") {
		return nil
	}
	if (toLeaf || target.peer.Gateway != nil) && e.isSharedSubject(s, a, target) {
		return nil
	}
	e.checked, e.hasPeers = true, true
	return e.directTo(s, target, a, append(path.Prefix[:], e.subject...))
}

// isSharedSubject reports whether the entry's subject is no private inbox, and its messages reach the requester without
// a path. The path would take every publisher's messages past the receivers on this side. A wildcard subscription
// behind the path says nothing of the requester, because it also matches the inboxes that are not known here yet.
func (e *matchEntry) isSharedSubject(s *Source, a *Account, way *Target) bool {
	found := &s.matcher.result
	a.interest.Match(subject.View(e.subject), found)
	wantedThere, wantedElsewhere := false, false
	note := func(subs []*Subscription) {
		for _, sub := range subs {
			switch {
			case sub.target == way && sub.subject == string(e.subject):
				wantedThere = true
			case sub.target != way && (sub.queue != "" || sub.subject == string(e.subject)):
				wantedElsewhere = true
			}
		}
	}
	note(found.Plain)
	for i := range found.Queues {
		note(found.Queues[i].Members)
	}
	return wantedThere && wantedElsewhere
}

// directTo returns a destination for messages that a peer gets without having subscribed.
func (e *matchEntry) directTo(s *Source, target *Target, a *Account, name []byte) *destination {
	sub := &Subscription{target: target, account: a}
	d := &destination{sub: sub, staged: s.output.stagedFor(s.targetFor(sub)), command: e.command}
	d.prefix = e.appendPeerPrefix(nil, s, d, name)
	return d
}

// takesReplyPath reports whether m goes only to e.replyPath. A leaf node's message does if it came with a prefix;
// otherwise that server has already delivered it.
func (e *matchEntry) takesReplyPath(s *Source, m *Message) bool {
	return e.replyPath != nil && (!e.routed(s) || string(m.queues) == string(everyQueue))
}

// publishReturned handles a message from a route or gateway whose subject has a prefix. g is nil without gateways.
func (s *Source) publishReturned(g *Gateways, m *Message) {
	if g != nil && string(replypath.ClusterHash(m.Subject)) != string(replypath.ClusterHash(g.ReplyPrefix)) {
		return
	}
	name := m.Subject[replypath.PrefixLen:]
	if !s.peer.peer.mayReceive(name) {
		return
	}
	server := replypath.ServerHash(m.Subject)
	if s.kind == KindGateway && string(server) != string(replypath.ServerHash(g.ReplyPrefix)) {
		if route := g.Route(server, s.account); route != nil {
			if route.peer.maySend(name, "") {
				e := s.scratchForReturned()
				s.stageForPeer(e.directTo(s, route, s.account, m.Subject), m)
			}
			return
		}
	}
	m.Subject = name
	e := s.returnedEntry(name)
	m.inferDelegated(e)
	if s.mayTrace(m) {
		s.deliverRoutedTraced(e, m)
	} else {
		s.deliverInPhases(e, m)
	}
}

// returnedEntry returns the entry for a response that has come with a prefix. It is valid until the next call.
func (s *Source) returnedEntry(name []byte) *matchEntry {
	e := s.scratchForReturned()
	e.returned = true
	e.build(s, name)
	if e.mayJoinBatch() {
		return e.detached()
	}
	return e
}

func (s *Source) scratchForReturned() *matchEntry {
	s.output.endRun() // it may refer to the entry
	if s.returned == nil {
		s.returned = new(matchEntry)
	}
	return s.returned
}
