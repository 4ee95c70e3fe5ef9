package delivery

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"math"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/core/peerproto"
	"github.com/trellismq/trellis/internal/core/replypath"
)

// Each server of a leaf cluster has its own connection to the hub. It gets a copy of every message that its
// subscribers want, and the hub chooses among the servers for each queue group. The hub cannot do that for what the
// cluster's mappings, publish transforms and service imports make of a message, because it does not know them.
//
// So the servers also announce those subjects in a queue group of their own, the entry group. Any hub, also a
// nats-server, then names that group on exactly one connection. That server is the message's entry server: it runs
// the service imports, and serves the queue groups of a new subject in the whole cluster. Plain subscribers still
// get the copy of their own server, so the entry server's frames are marked as being for queue groups only.

const entryGroupPrefix = "_sys_leaf_"

// IsEntryGroup reports whether a queue group has the name of an entry group, which no client may join.
func IsEntryGroup(queue string) bool { return strings.HasPrefix(queue, entryGroupPrefix) }

// EntryGroup returns the name of the entry group of a leaf cluster's connections between two accounts.
func EntryGroup(cluster, localAccount, remoteAccount string) string {
	return entryGroupPrefix + ShortHash(cluster+" "+localAccount+" "+remoteAccount)
}

// share is the part of a message's delivery that falls to this server. Zero is the usual delivery of its source.
type share uint8

const (
	shareNoPlain       share = 1 << iota // the plain subscribers get another copy
	shareNoImports                       // another server runs the service imports
	shareClusterGroups                   // the queue groups of the whole cluster are served from here
	shareClusterPlain                    // and so are its plain subscribers
	numShares
)

// entryChoice says which copy of a message from a leaf node connection serves the queue groups of a new subject.
type entryChoice uint8

const (
	entryNone      entryChoice = iota // the hub has chosen no entry server, so each copy keeps the groups that it names
	entryHere                         // this copy
	entryElsewhere                    // another copy
)

// arrival is what decides the share of a message from a leaf node connection if that is renamed.
type arrival struct {
	entry  entryChoice
	random randomSource
}

// randomSource says what draws the subject of a message at random. A later value takes precedence.
type randomSource uint8

const (
	randomNone      randomSource = iota
	randomTransform              // it draws, but every outcome keeps this subject
	randomMapping                // a weighted mapping, or a transform whose weights or draws act as one
)

// noteTransform records whether the publish transform of e renames at random.
func (a *arrival) noteTransform(e *matchEntry) {
	a.random = max(a.random, e.randomRename)
}

// assignShare applies the mapping of e to a message from a leaf node connection, and sets the message's share and
// queue groups. It returns the entry for the resulting subject, or nil if the message is left to another server.
func (s *Source) assignShare(e *matchEntry, m *Message) *matchEntry {
	if s.leaf.Spoke && s.peer.peer.forGroupsOnly(m.queues) {
		m.share = shareNoPlain
	}
	m.arrival = arrival{entry: s.entryChoice(e, m)}
	renamed := false
	if e.mapping != nil {
		if e.mapping.isRandom() {
			m.arrival.random = randomMapping
		}
		e = s.matcher.applyMapping(e)
		renamed = !bytes.Equal(e.subject, m.Subject)
	}
	if e == &droppedEntry {
		m.share = 0
		return e
	}
	m.arrival.noteTransform(e)
	if m.arrival.entry != entryHere && len(e.services) > 0 {
		m.share |= shareNoImports
	}
	if !s.routeRenamed(m, renamed) {
		return nil
	}
	return e
}

// reassignShare completes assignShare for an output of publish transforms, whose entry is e. It reports false if the
// message is left to another server.
func (p *Publisher) reassignShare(e *matchEntry, m *Message, published []byte) bool {
	renamed := !bytes.Equal(m.Subject, published)
	if renamed && m.StoredSubject != nil {
		p.checkStoredSubject(e, m)
	}
	return p.source.routeRenamed(m, renamed)
}

// entryChoice returns what the other side has chosen for m. e is the entry for the subject as it was sent.
func (s *Source) entryChoice(e *matchEntry, m *Message) entryChoice {
	switch group := s.leaf.EntryGroup; {
	case group == "" && m.share&shareNoPlain == 0, group != "" && peerproto.HasQueue(m.queues, group):
		return entryHere
	case group == "", e.hasEntryServer:
		return entryElsewhere
	}
	return entryNone
}

// routeRenamed sets the share and the queue groups of a message that a mapping or a publish transform may have renamed.
// It reports false if the message is left to another server. Repeating it changes nothing.
func (s *Source) routeRenamed(m *Message, renamed bool) bool {
	elsewhere, random := m.arrival.entry == entryElsewhere, m.arrival.random != randomNone
	keptByTransform := m.arrival.random == randomTransform && !renamed
	clustered := s.leaf.EntryGroup != ""
	switch {
	case m.arrival.entry == entryNone:
	case keptByTransform && !clustered:
	case keptByTransform && elsewhere:
		m.share = shareNoPlain | shareNoImports
		m.queues = s.groupsOfKeptSubject(m)
		return len(m.queues) > 0
	case keptByTransform:
		m.share = shareClusterGroups | shareClusterPlain
		m.queues = s.groupsOfKeptSubject(m)
	case random && elsewhere: // each server would draw its own outcome
		return false
	case random && clustered:
		m.share = shareClusterGroups | shareClusterPlain
		m.queues = everyQueue
	case !renamed: // the other side has chosen its groups
	case elsewhere && m.share&shareNoPlain != 0:
		return false
	case elsewhere:
		m.share = shareNoImports
		m.queues = nil
	case clustered:
		m.share |= shareClusterGroups
		m.queues = everyQueue
	default:
		m.queues = everyQueue // the other side cannot know the groups of the new subject
	}
	if m.share&shareClusterGroups != 0 {
		s.addEntryPrefix(m)
	}
	return true
}

// groupsOfKeptSubject returns the queue list of a message that a random transform has not renamed. The hub's choice
// holds for a group with members on its side. Any other group is served in this cluster whatever the hub chose, and the
// entry server does that, so that a single draw decides.
func (s *Source) groupsOfKeptSubject(m *Message) (queues []byte) {
	found := &s.matcher.result
	s.account.interest.Match(subject.View(m.Subject), found)
	isBehindHub := func(sub *Subscription) bool { return sub.target.leafLink() == s.leaf }
	for _, group := range found.Queues {
		name := group.Queue
		served := m.arrival.entry == entryHere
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
func (e *matchEntry) randomSource(s *Source) randomSource {
	isCached := e.rewrite != nil
	isFixed := isCached && !e.rewrite.isRandom()
	if s.leaf == nil || isFixed {
		return randomNone
	}
	renames := e.stage.Renames(s.account.name)
	switch {
	case len(renames.Sources) == 0:
		return randomNone
	case isCached && !e.rewrite.alwaysKeeps(e.subject), !isCached && renames.Random:
		return randomMapping
	case isCached:
		return randomTransform
	}
	return randomNone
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

// takesGroupsOnly reports whether the peer honours that mark. A hub does not take it from its leaf nodes.
func (p *Peer) takesGroupsOnly() bool { return p.GroupsOnly && (p.Leaf == nil || !p.Leaf.Spoke) }

// forShare returns the entry that has the destinations of m's share, given that of the usual delivery.
func (e *matchEntry) forShare(s *Source, m *Message) *matchEntry {
	if m.share == e.share {
		return e
	}
	return s.matcher.lookupShare(m.share, e.subject)
}

// lookupShare is lookup for a share of a message that has passed its mappings and publish transforms.
func (mt *matcher) lookupShare(sh share, subject []byte) *matchEntry {
	if mt.shareCaches == nil {
		mt.shareCaches = new([numShares]*matchCache)
	}
	if mt.shareCaches[sh] == nil {
		mt.shareCaches[sh] = &matchCache{budget: mt.cache.budget, share: sh}
	}
	c := mt.shareCaches[sh]
	e := c.find(subject)
	if e != nil && e.fresh(mt.source) {
		return e
	}
	return mt.build(c, math.MaxInt, e, subject)
}

// includes reports whether a subscription belongs to a share other than zero.
func (sh share) includes(s *Source, sub *Subscription) bool {
	p := sub.target.peer
	switch {
	case p != nil && (p.Gateway != nil || p.Leaf != nil && p.Leaf.Spoke): // every server has a connection there
		return sh&shareClusterGroups != 0
	case p != nil && p.Leaf == nil && s.leaf != nil:
		// A server without entry groups serves its subscribers from its own copy.
		return p.GroupsOnly && (sh&shareClusterPlain != 0 || sh&shareClusterGroups != 0 && sub.queue != "")
	}
	return sub.queue != "" || sh&shareNoPlain == 0
}

// excludesPlain reports whether the frames for a peer must be marked as being for queue groups only.
func (sh share) excludesPlain(p *Peer) bool {
	switch {
	case !p.takesGroupsOnly():
		return false
	case p.Leaf != nil:
		return sh&shareNoPlain != 0
	}
	return sh != 0 && sh&shareClusterPlain == 0
}

var entrySeed = maphash.MakeSeed()

// pinEntryGroup makes the source send all messages for an entry group the same way, which keeps them in order.
func (g *queueGroup) pinEntryGroup(s *Source) {
	if g.preferred < 2 || !IsEntryGroup(g.members[0].sub.queue) {
		return
	}
	score := func(d destination) uint64 { return maphash.Comparable(entrySeed, [2]uint64{s.id(), d.sub.origin}) }
	slices.SortFunc(g.members[:g.preferred], func(a, b destination) int { return cmp.Compare(score(a), score(b)) })
	g.preferred = 1
}

// A request that the entry server sends over a route can overtake the interest in its reply subject, which reaches the
// responder's server on that server's own connection to the hub. That connection may also be down. So the reply gets a
// prefix, as between gateways, and the response returns through the entry server if it has no other way.
var entryPrefix = [replypath.PrefixLen]byte([]byte(replypath.EntryPrefix))

func (s *Source) addEntryPrefix(m *Message) {
	if len(m.Reply) > 0 && m.replyPrefix == nil && !peerproto.IsAck(m.Reply) && s.dispatcher.gateways.Load() == nil {
		m.replyPrefix, m.Tail = &entryPrefix, nil
	}
}

// isEntryServer reports whether the source's peer is a server that adds and takes entry prefixes.
func (s *Source) isEntryServer() bool {
	return s.kind == KindRouter && s.peer.peer.GroupsOnly && s.dispatcher.gateways.Load() == nil
}

// hubWants reports whether a hub of this server has a plain subscription to a subject.
func (s *Source) hubWants(name []byte) bool {
	found := &s.matcher.result
	s.account.interest.Match(subject.View(name), found)
	return slices.ContainsFunc(found.Plain, func(sub *Subscription) bool {
		link := sub.target.leafLink()
		return link != nil && link.Spoke
	})
}
