package delivery

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// This file has the rules for a message that a leaf node reroutes to its hub.

// SetRouteMissing says until when this server may lack a route to a server of its cluster.
func (d *Dispatcher) SetRouteMissing(until time.Time) { d.routeMissingUntil.Store(until.UnixMilli()) }

// mayMissGroups reports whether this is the entry server of a renamed message, and may not know all its groups.
func (e *matchEntry) mayMissGroups(from *profile) bool {
	return e.share&leafshare.ClusterGroups != 0 && from.isSpoke() && from.peer.peer.Reroutes &&
		time.Duration(from.link.BatchTime).Milliseconds() < from.dispatcher.routeMissingUntil.Load()
}

// leaveOtherGroupsToHub sends a renamed message to the hub, for the groups that this entry server has not served.
func (rr *rerouter) leaveOtherGroupsToHub(e *matchEntry, m *Message) offerResult {
	if !m.phase.servesGroup(leafshare.OtherGroups) || !rr.from.leaf.Gate.MaySend(e.subject, leafshare.OtherGroups) {
		return offerResult{}
	}
	queues := []byte(leafshare.OtherGroups + " " + leafshare.OtherGroups)
	for i := range e.queues {
		if g := &e.queues[i]; g.served || !m.phase.servesGroup(g.name()) {
			queues = append(append(queues, ' '), g.name()...)
		}
	}
	servesOwnCopy := func(sub *Subscription) bool { // as a nats-server in the leaf cluster does
		return sub.target.kind == KindRouter && sub.target.peer != nil && !sub.target.peer.GroupsOnly
	}
	found := rr.builder.match(rr.from.account, e.subject)
	for _, group := range found.Queues {
		if slices.ContainsFunc(group.Members, servesOwnCopy) {
			queues = append(append(queues, ' '), group.Queue...)
		}
	}
	next := rr.rerouted(m, queues)
	next.trail = slices.Clone(m.trail).With(peerproto.ViaEntry, rr.from.dispatcher.hash)
	d := rr.builder.directTo(new(matchEntry), rr.from.peer, rr.from.account, e.subject)
	d.frame = &peerFrame{groupsOnly: true, queues: queues}
	d.command = e.command
	if rr.readerCheck.check(d, &next) != deliverable {
		return offerResult{}
	}
	if !d.mayExceed(&next, queues) || rr.peers.refuseExcess(d, &next) == "" {
		rr.peers.sendToLeaf(d, &next)
	}
	return offerResult{} // it may have no receiver there
}

// admitRerouted reports whether this hub takes a message that a leaf node has rerouted. e is the entry for its subject.
// It replaces [leafshare.OtherGroups] in the message's queue list.
func (li *leafInput) admitRerouted(e *matchEntry, m *Message) bool {
	// That the other receivers have got the first frame is taken on trust. A restricted user could thereby get past a
	// stream that audits its jobs.
	hasOtherReceivers := len(e.plain) > 0 || len(e.services) > 0 || e.stream != nil || e.hold != nil
	if hasOtherReceivers && !li.from.leaf.Gate.MayPublishEverything() {
		return false
	}
	if !peerproto.HasQueue(m.queues, leafshare.OtherGroups) {
		return true
	}
	m.queues = li.otherGroupsOfLeafCluster(m)
	return len(m.queues) > 0
}

// otherGroupsOfLeafCluster returns a groups-only queue list of the groups that m does not name, and that have members
// on another server of the sender's cluster. It returns nil if there is none.
func (li *leafInput) otherGroupsOfLeafCluster(m *Message) (queues []byte) {
	isOnOtherServer := func(sub *Subscription) bool {
		servesOwnCopy := sub.target.leafLink() != nil && !sub.target.peer.GroupsOnly
		return li.from.fromCluster(sub) && sub.target != li.from.peer && sub.shadowOf == nil && !servesOwnCopy
	}
	found := li.builder.match(li.from.account, m.Subject)
	for _, group := range found.Queues {
		isOwed := !leafshare.IsEntryGroup(group.Queue) && !peerproto.HasQueue(m.queues, group.Queue)
		if !isOwed || !slices.ContainsFunc(group.Members, isOnOtherServer) {
			continue
		}
		if len(queues) == 0 {
			queues = append(queues, group.Queue...)
		}
		queues = append(append(queues, ' '), group.Queue...)
	}
	return queues
}

// hasPassedMappings reports whether m returns to this hub with the subject that the hub's mappings have given it. A
// leaf node can only claim that. So it counts only if the leaf node could get the same result by publishing.
func (li *leafInput) hasPassedMappings(m *Message) bool {
	if !li.from.isHub() || !m.isRerouted() || !m.trail.ReturnsToHub() {
		return false
	}
	rules := li.batch.generation.rulesOf(li.from.account).mappings
	keepsSubject := func(c mapping.Choice) bool {
		return !c.Lost && (c.Transform == nil || bytes.Equal(c.Transform.Append(nil, m.Subject), m.Subject))
	}
	yieldsSubject := func(c mapping.Choice) bool {
		return !c.Lost && c.Transform != nil && li.from.leaf.Gate.MayReceiveAll(c.Transform.Source()) &&
			subject.Matches(resultsOf(c.Transform), m.Subject)
	}
	leadsToSubject := func(source string) bool { return slices.ContainsFunc(rules.Find([]byte(source)), yieldsSubject) }
	return slices.ContainsFunc(rules.Find(m.Subject), keepsSubject) ||
		slices.ContainsFunc(rules.Sources(), leadsToSubject)
}

// resultsOf returns a pattern that matches every result of a mapping's destination.
func resultsOf(t *mapping.Transform) string {
	tokens := strings.Split(t.Destination(), ".")
	for i, token := range tokens {
		if _, isWildcard := mapping.WildcardIn(token); isWildcard {
			tokens[i] = "*"
		} else if strings.HasPrefix(token, "{{") { // another function, which may yield several tokens
			return strings.Join(append(tokens[:i], ">"), ".")
		}
	}
	return strings.Join(tokens, ".")
}
