package delivery

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"slices"

	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// This file finds the facts for package leafshare, and delivers the share of a message that falls to this server.

// assignShare applies the mapping of e to a message from a leaf node connection, and sets the message's share and
// queue groups. It returns the entry for the resulting subject, or nil if the message is left to another server.
func (li *leafInput) assignShare(e *matchEntry, m *Message) *matchEntry {
	if m.isRerouted() {
		m.share = reroutedShare
	} else if li.from.leaf.Spoke && li.from.peer.peer.forGroupsOnly(m.queues) {
		m.share = leafshare.NoPlain
	}
	group := li.from.leaf.EntryGroup
	if e.entryDenied { // each server serves its own copy, as if it were alone
		group = ""
	}
	m.arrival = leafshare.Arrival{Entry: entryChoice(e, m, group), Alone: group == ""}
	renamed := false
	if e.mapping != nil && !li.hasPassedMappings(m) {
		if e.mapping.isRandom() {
			m.arrival.Random = leafshare.RandomMapping
		}
		e = li.matcher.applyMapping(e)
		renamed = !bytes.Equal(e.subject, m.Subject)
	}
	if e == &droppedEntry {
		m.share = 0
		return e
	}
	m.arrival.NoteRandom(e.randomRename)
	if m.arrival.Entry != leafshare.EntryHere && len(e.services) > 0 {
		m.share |= leafshare.NoImports
	}
	if !li.routeRenamed(m, renamed) {
		return nil
	}
	return e
}

// reassignShare completes assignShare for an output of publish transforms, whose entry is e. It reports false if the
// message is left to another server.
func (li *leafInput) reassignShare(e *matchEntry, m *Message, published []byte) bool {
	renamed := !bytes.Equal(m.Subject, published)
	if renamed && m.StoredSubject != nil {
		li.checkStoredSubject(e, m)
	}
	return li.routeRenamed(m, renamed)
}

// entryChoice returns what the other side has chosen for m. e is the entry for the subject as it was sent, and group
// is its entry group, or "".
func entryChoice(e *matchEntry, m *Message, group string) leafshare.Entry {
	switch {
	case group == "" && m.share&leafshare.NoPlain == 0, group != "" && peerproto.HasQueue(m.queues, group):
		return leafshare.EntryHere
	case group == "", e.hasEntryServer:
		return leafshare.EntryElsewhere
	}
	return leafshare.EntryNone
}

// routeRenamed sets the share and the queue groups of a message that a mapping or a publish transform may have renamed.
// It reports false if the message is left to another server. Repeating it changes nothing.
func (li *leafInput) routeRenamed(m *Message, renamed bool) bool {
	route := leafshare.Decide(leafshare.Facts{
		Arrival: m.arrival, Share: m.share, Renamed: renamed,
		Clustered: li.from.leaf.EntryGroup != "" && !m.arrival.Alone,
	})
	if route.Skip {
		return false
	}
	m.share = route.Share
	switch route.Groups {
	case leafshare.AllGroups:
		m.queues = everyQueue
	case leafshare.NoGroups:
		m.queues = nil
	case leafshare.KeptGroups:
		m.queues = li.groupsOfKeptSubject(m)
		if len(m.queues) == 0 && m.share&leafshare.NoPlain != 0 {
			return false
		}
	}
	if m.share&leafshare.ClusterGroups != 0 {
		li.from.addEntryPrefix(m)
	}
	return true
}

// groupsOfKeptSubject returns the queue list for [leafshare.KeptGroups].
func (li *leafInput) groupsOfKeptSubject(m *Message) (queues []byte) {
	found := li.builder.match(li.from.account, m.Subject)
	isBehindHub := func(sub *Subscription) bool { return sub.target.leafLink() == li.from.leaf }
	for _, group := range found.Queues {
		name := group.Queue
		served := m.arrival.Entry == leafshare.EntryHere
		if slices.ContainsFunc(group.Members, isBehindHub) {
			served = peerproto.HasQueue(m.queues, name) || bytes.Equal(m.queues, everyQueue)
		}
		if served {
			queues = append(append(queues, name...), ' ')
		}
	}
	return bytes.TrimSuffix(queues, []byte{' '})
}

// randomSource returns how the entry's publish transform may give equal messages of a leaf node connection different
// subjects.
func (eb *entryBuilder) randomSource(e *matchEntry) leafshare.Random {
	isCached := e.rewrite != nil
	isFixed := isCached && !e.rewrite.isRandom()
	if !eb.from.isLeaf() || isFixed {
		return leafshare.RandomNone
	}
	renames := e.stage.Renames(eb.from.account.name)
	switch {
	case len(renames.Sources) == 0:
		return leafshare.RandomNone
	case isCached && !e.rewrite.alwaysKeeps(e.subject), !isCached && renames.Random:
		return leafshare.RandomMapping
	case isCached:
		return leafshare.RandomTransform
	}
	return leafshare.RandomNone
}

// alwaysKeeps reports whether every outcome has a message on the subject name.
func (rw *cachedRewrite) alwaysKeeps(name []byte) bool {
	keeps := func(e *matchEntry) bool { return bytes.Equal(e.subject, name) }
	return !slices.ContainsFunc(rw.outcomes, func(o outcome) bool { return !slices.ContainsFunc(o.entries, keeps) })
}

// isRandom reports whether two messages on one subject can have different results.
func (rw *cachedRewrite) isRandom() bool { return len(rw.outcomes) > 1 || rw.outcomes[0].perMessage }

// forGroupsOnly reports whether the peer has marked a message as not being for plain subscribers.
func (p *Peer) forGroupsOnly(queues []byte) bool {
	return len(queues) > 0 && p.GroupsOnly && peerproto.IsGroupsOnly(queues)
}

// takesGroupsOnly reports whether the peer honours that mark without a trail. A hub does not.
func (p *Peer) takesGroupsOnly() bool { return p.GroupsOnly && (p.Leaf == nil || !p.Leaf.Spoke) }

// inShare reports whether a subscription belongs to a share other than zero.
func inShare(sh leafshare.Share, from *profile, sub *Subscription) bool {
	p := sub.target.peer
	switch {
	case sh&leafshare.Rerouting != 0:
		return p != nil && sub.queue != ""
	case sh&leafshare.Rerouted != 0 && sh&leafshare.ClusterGroups == 0: // the next server is chosen by the trail
		return p == nil && sub.queue != ""
	case p != nil && (p.Gateway != nil || p.Leaf != nil && p.Leaf.Spoke): // every server has a connection there
		return sh&leafshare.ClusterGroups != 0
	case p != nil && p.Leaf == nil && from.isLeaf():
		// A server without entry groups serves its subscribers from its own copy.
		return p.GroupsOnly && (sh&leafshare.ClusterPlain != 0 || sh&leafshare.ClusterGroups != 0 && sub.queue != "")
	}
	return sub.queue != "" || sh&leafshare.NoPlain == 0
}

// excludesPlain reports whether the frames for a peer must be marked as being for queue groups only.
func (p *Peer) excludesPlain(sh leafshare.Share) bool {
	switch {
	case sh&leafshare.Rerouting != 0:
		return p.Reroutes || p.takesGroupsOnly()
	case !p.takesGroupsOnly():
		return false
	case p.Leaf != nil:
		return sh&leafshare.NoPlain != 0
	}
	return sh != 0 && sh&leafshare.ClusterPlain == 0
}

var entrySeed = maphash.MakeSeed()

// pinEntryGroup makes the source send all messages for an entry group the same way, which keeps them in order.
func (g *queueGroup) pinEntryGroup(from *profile) {
	if g.preferred < 2 || !leafshare.IsEntryGroup(g.members[0].sub.queue) {
		return
	}
	score := func(d destination) uint64 { return maphash.Comparable(entrySeed, [2]uint64{from.id(), d.sub.origin}) }
	slices.SortFunc(g.members[:g.preferred], func(a, b destination) int { return cmp.Compare(score(a), score(b)) })
	g.preferred = 1
}

// A request that the entry server sends over a route can overtake the interest in its reply subject, which reaches the
// responder's server on that server's own connection to the hub. That connection may also be down. So the reply gets a
// prefix, as between gateways, and the response returns through the entry server if it has no other way.
var entryPrefix = [replypath.PrefixLen]byte([]byte(replypath.EntryPrefix))
