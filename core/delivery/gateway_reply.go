package delivery

import (
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/replypath"
)

// A request from another cluster may name the way back to its requester; see package replypath.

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
func (eb *entryBuilder) findReplyPath(e *matchEntry, a *Account) *destination {
	path, found := a.replies.Find(e.subject)
	if !found || !e.reachesGateways(eb.from) {
		return nil
	}
	return eb.followReplyPath(e, a, path)
}

// followReplyPath is separate so that only a subject with a path pays for moving that to the heap.
func (eb *entryBuilder) followReplyPath(e *matchEntry, a *Account, path replypath.Path) *destination {
	target, _ := path.Via.(*Target)
	toLeaf := target != nil && target.leafLink() != nil
	if e.returned && !toLeaf {
		return nil
	}
	if g := eb.from.dispatcher.gateways.Load(); target == nil && g != nil {
		target = g.Outbound(replypath.ClusterHash(path.Prefix[:]))
	} else if toLeaf && (target == eb.from.peer && e.routed(eb.from) || !target.peer.Leaf.Gate.MaySend(e.subject, "")) {
		return nil
	}
	if target == nil || target.closed.Load() || !target.peer.maySend(e.subject, "") {
		return nil
	}
	if (toLeaf || target.peer.Gateway != nil) && eb.isSharedSubject(e, a, target) {
		return nil
	}
	e.checked, e.hasPeers = true, true
	d := eb.directTo(e, target, a, append(path.Prefix[:], e.subject...))
	if toLeaf {
		eb.addHubAsReader(e, d)
	}
	return d
}

// addHubAsReader prepares a reply path through a leaf node connection for stored messages, which may be withheld. They
// are renumbered under the hub's own subscription, if that is known, since it outlasts the entry.
func (eb *entryBuilder) addHubAsReader(e *matchEntry, d *destination) {
	d.sub.subject = string(e.subject)
	for _, sub := range eb.match(d.sub.account, e.subject).Plain {
		if sub.target == d.sub.target && sub.shadowOf == nil {
			d.sub = sub
		}
	}
	if eb.batch.egressActive() {
		eb.addSubscriberHooks(e, d, e.subject)
	}
}

// isSharedSubject reports whether the entry's subject is no private inbox, and its messages reach the requester without
// a path. The path would take every publisher's messages past the receivers on this side. A wildcard subscription
// behind the path says nothing of the requester, because it also matches the inboxes that are not known here yet.
func (eb *entryBuilder) isSharedSubject(e *matchEntry, a *Account, way *Target) bool {
	found := eb.match(a, e.subject)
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

// takesReplyPath reports whether m goes only to e.replyPath. A leaf node's message does if it came with a prefix;
// otherwise that server has already delivered it.
func (e *matchEntry) takesReplyPath(from *profile, m *Message) bool {
	return e.replyPath != nil && (!e.routed(from) || string(m.queues) == string(everyQueue))
}
