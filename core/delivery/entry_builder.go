package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
)

// entryBuilder computes the match entries of one source. The rules of a feature, such as leaf nodes or service
// imports, are in that feature's file.
type entryBuilder struct {
	from         *profile
	batch        *sourceBatch
	guard        *cacheGuard
	publishCheck *publishCheck
	output       *output
	egress       *egress
	gate         *gate
	backlogger   *backlogger
	deferrer     *deferrer

	hasCrowds bool // an entry has referred to a crowd since the caches were dropped

	entrySubjects []string // the patterns for which the hub is known to choose an entry server
	exported      []byte   // of the backlog entry for which a match entry is being built; see exportedTo

	result     sublist.Result[*Subscription] // scratch
	plainPeers []uint64                      // scratch: the servers among an entry's plain destinations
	query      *transformCall                // scratch for mappings; nil until needed
}

// build computes the entry for a subject in the source's own account. It reuses the entry's memory.
func (eb *entryBuilder) build(e *matchEntry, name []byte) {
	eb.reset(e, eb.from.account, name)
	e.closed = eb.isClosed(e, eb.from.account)
	e.reserved = e.closed || !eb.publishCheck.role().MayPublish(name)
	e.denied = e.reserved || eb.publishCheck.permissions != nil && !CanPublish(eb.publishCheck.permissions, name)
	e.decidable = false
	e.byRight = false
	e.delegation = eb.publishCheck.delegationOn(name)
	if e.hasMark && e.delegation == noDelegation {
		e.delegation = usesRight
	}
	e.gated = eb.from.isPeer() && !eb.from.peer.peer.mayReceive(name)
	if e.denied || e.gated {
		eb.applyRights(e)
	}
	if e.denied && !e.byRight {
		eb.applyPermit(e)
	}
	eb.findDestinations(e, eb.from.account)
	eb.findStage(e)
}

// buildInScope computes the entry for a subject in the account of e.scope.
func (eb *entryBuilder) buildInScope(e *matchEntry, name []byte) {
	eb.reset(e, e.scope.account, name)
	e.closed = eb.isClosed(e, e.scope.account)
	eb.findDestinations(e, e.scope.account)
	isRequest := rights.IsConsumerRequest(e.subject)
	leadsToRequest := func(r serviceRoute) bool { return r.entry.delegation == createsConsumer }
	e.delegation = noDelegation
	if isRequest || slices.ContainsFunc(e.services, leadsToRequest) {
		e.delegation = createsConsumer
	}
}

// reset takes the stamp, which must precede the match that it covers.
func (eb *entryBuilder) reset(e *matchEntry, a *Account, name []byte) {
	e.flushCounts()
	e.policy, e.stamp = eb.batch.policy, listOf(a.interest).Stamp(name)
	e.subject = append(e.subject[:0], name...)
	e.hasMark = isMarked(e.subject)
}

// rebuild computes the entry again for its subject.
func (eb *entryBuilder) rebuild(e *matchEntry) {
	eb.output.endRun()
	if e.scope == nil {
		eb.build(e, e.subject)
	} else {
		eb.buildInScope(e, e.subject)
	}
}

// rebuiltCopy returns a current entry for the subject of e. Callers up the stack may still use e itself.
func (eb *entryBuilder) rebuiltCopy(e *matchEntry) *matchEntry {
	next := &matchEntry{subject: slices.Clone(e.subject), scope: e.scope, firstStage: e.firstStage, share: e.share}
	eb.rebuild(next)
	return next
}

func (eb *entryBuilder) findDestinations(e *matchEntry, a *Account) {
	e.checked, e.hooked, e.hooks, e.hookIDs = false, false, nil, nil
	e.watchesCopies = eb.batch.egressActive()
	e.command = isCommand(e.subject)
	e.reachesCommand = e.command
	e.plain, e.frames, e.queues, e.names = e.plain[:0], e.frames[:0], e.queues[:0], e.names[:0]
	e.hasPeers, e.peers, eb.plainPeers = false, nil, eb.plainPeers[:0]
	found := &eb.result
	e.replyPath = eb.findReplyPath(e, a)
	if !e.closed && (e.replyPath == nil || e.routed(eb.from)) {
		a.interest.Match(subject.View(e.subject), found)
	} else {
		found.Reset()
	}
	e.hold = nil
	e.hasOwnMember = false
	e.size = 0
	plain, crowd := eb.splitPlain(e, found.Plain)
	for _, sub := range plain {
		if sub.target.hold != nil {
			eb.addHold(e, sub)
		} else if eb.isShadowOfOtherGeneration(sub) {
			eb.addImportsOfGeneration(e, sub, found.Plain)
		} else if eb.reaches(e, sub) {
			e.plain = append(e.plain, eb.newDestination(e, sub))
		}
	}
	e.markStandIn(e.plain, crowd)
	e.crowdUse.messagesLeft = 0
	for i := range found.Queues {
		eb.addQueueGroup(e, found.Queues[i].Members)
	}
	e.crowdUse.isOutgrown = false
	e.hasOwnMember = e.hasOwnMember && e.hasPeers
	if e.hasPeers {
		e.mergePeers()
	}
	e.storesImported = false
	for i := range e.plain {
		e.storesImported = e.storesImported || e.plain[i].mayStoreImported()
	}
	e.findSafeSize()
	eb.findStream(e, a, found.Plain)
	a.fanout.add(len(e.plain) + crowd.omitted() + len(e.queues))
	if len(e.plain) > 1 {
		e.groupFrames()
	}
	e.size += entrySize + len(e.subject) + cap(e.names) + len(e.plain)*destinationSize + len(e.hooks)*egressHookSize
	for i := range e.queues {
		e.size += len(e.queues[i].members) * destinationSize
	}
	eb.findServices(e, a)
	e.hookIDs = nil
	// Only the named groups get a message.
	e.checked = e.checked || (eb.from.isLeaf() || e.share != 0) && len(e.queues) > 0
	e.shape = e.chooseShape()
}

// reaches reports whether the source may send to sub. A request that entered through a service import does not leave
// through a stream export.
func (eb *entryBuilder) reaches(e *matchEntry, sub *Subscription) bool {
	if e.share != 0 && !inShare(e.share, eb.from, sub) {
		return false
	}
	if IsReaderSubject(e.subject) && !eb.from.carriesReaderTraffic(sub) {
		return false
	}
	if eb.importsToClosed(e, sub) || importsMark(e, sub) {
		return false
	}
	if sub.target.peer != nil {
		// reachesPeer comes last, because it takes only the first plain subscription of a peer.
		return (sub.shadowOf != nil || !eb.hidesInternal(e, sub)) && eb.reachesPeer(e, sub)
	}
	if sub.target.kind == KindService && eb.from.reachesServices != nil && !eb.from.reachesServices(e.subject) {
		return false
	}
	return reaches[eb.from.kind][sub.target.kind] && (sub.origin == 0 || sub.origin != eb.from.origin) &&
		(e.scope == nil || sub.shadowOf == nil) && !sub.skips(e.subject) && !eb.hidesInternal(e, sub)
}

func (eb *entryBuilder) newDestination(e *matchEntry, sub *Subscription) destination {
	d := destination{sub: sub, staged: eb.output.stagedFor(eb.guard.targetFor(sub))}
	name := e.subject
	if link := sub.shadowOf; link != nil {
		name = e.keepName(link.stream.AppendLocal(e.names, e.subject))
		d.name, d.sub, d.shadow = name, link.parent, sub
		eb.output.crossAccount = true
	}
	d.command = e.command || isCommand(d.name)
	d.deferred = eb.backlogger.defersTo(d.sub)
	if eb.batch.egressActive() {
		eb.addSubscriberHooks(e, &d, name)
		if d.name != nil {
			name = d.name
			d.command = d.command || isCommand(name)
		}
	}
	e.reachesCommand = e.reachesCommand || d.command
	if sub.target.peer != nil {
		d.prefix, e.hasPeers = e.keepName(eb.appendPeerPrefix(e, e.names, &d, name)), true
	} else if sub.target.framer == nil {
		d.prefix = e.keepName(protocol.AppendPrefix(e.names, name, sub.key))
	}
	perMessage := d.deferred || d.marksCopies || d.sub.needsChecks()
	if perMessage || sub.target == eb.from.own && !eb.from.echo || eb.from.dispatcher.limits.Load().NoStall {
		e.checked = true
	}
	return d
}

func (eb *entryBuilder) addQueueGroup(e *matchEntry, subs []*Subscription) {
	subs, crowd := eb.splitGroup(e, subs)
	subs = withoutHidden(subs)
	var g queueGroup
	if n := len(e.queues); n < cap(e.queues) {
		old := &e.queues[:n+1][n]
		g.members, g.weights = old.members[:0], old.weights[:0]
	}
	for rank := range maxQueueRank + 1 {
		for _, sub := range subs {
			if eb.rank(e, sub) == rank && eb.reaches(e, sub) {
				g.members = append(g.members, eb.newDestination(e, sub))
			}
		}
		if g.preferred == 0 {
			g.preferred = len(g.members)
		}
	}
	e.markStandIn(g.members, crowd)
	g.pinEntryGroup(eb.from)
	if eb.from.dispatcher.gateways.Load() != nil {
		eb.addGatewayMembers(e, &g, subs)
	}
	if len(g.members) > 0 {
		g.promoteTaker()
		if e.share&leafshare.Rerouting != 0 {
			eb.prepareRerouting(&g, subs)
		}
		isOwn := func(d destination) bool { return d.leadsTo(eb.from.own) }
		if !eb.from.echo && slices.ContainsFunc(g.members, isOwn) {
			e.hasOwnMember = true
		}
		if e.hasPeers || crowd != nil {
			g.weigh()
		}
		e.queues = append(e.queues, g)
	}
}

func (eb *entryBuilder) rank(e *matchEntry, sub *Subscription) int {
	if sub.target.peer != nil {
		return peerRank(sub)
	}
	return queueRank(eb.from.kind, sub.target.kind)
}

// match returns the subscriptions of an account that match a subject. They are valid until the builder's next call.
func (eb *entryBuilder) match(a *Account, name []byte) *sublist.Result[*Subscription] {
	a.interest.Match(subject.View(name), &eb.result)
	return &eb.result
}

func (eb *entryBuilder) dropCaches() {
	eb.result = sublist.Result[*Subscription]{}
	eb.hasCrowds = false
}
