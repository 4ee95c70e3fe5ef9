package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// deliverer takes a message to the destinations of its match entry. It chooses among them, and calls the component
// that each one needs.
type deliverer struct {
	from        *profile
	batch       *sourceBatch
	readerCheck *readerCheck
	feedback    *feedback
	builder     *entryBuilder
	matcher     *matcher
	egress      *egress
	importer    *importer
	gate        *gate
	peers       *peerOutput
	rerouter    *rerouter
	tracer      *tracer
	backlogger  *backlogger

	// The usual message needs only these, so they are reached without a pointer.
	output   output
	splitter splitter
	random   randomness
	writes   recentWrites
}

// deliver sends m to the destinations of e, and reports whether any accepted it.
func (dl *deliverer) deliver(e *matchEntry, m *Message) bool {
	if m.audience == peerproto.StreamOnly {
		return dl.gate.deliverToStream(e, m)
	}
	dl.writes.latest |= e.writesTo
	// A part may have to follow earlier ones.
	passesGate := e.needsAdmission() || dl.splitter.current != nil && e.stream != nil
	if passesGate && m.audience == peerproto.Everyone && !m.phase.isDeferred() {
		next, accepted := dl.gate.admit(e, m)
		if next == nil {
			return accepted
		}
		e = next
	}
	if m.kind == verdict.GetResponse {
		return dl.deliverGet(e, m)
	}
	if e.watchesCopies && e.isCopy(m) {
		return dl.deliverCopy(e, m)
	}
	needsChecks := len(m.Payload)+len(m.Reply) > e.safeSize || dl.splitter.current != nil
	needsChecks = needsChecks || m.audience != peerproto.Everyone || m.anonymous // see LeafGate.Sending
	needsChecks = needsChecks || m.phase != nil || m.delegated && e.checksDelegated(m)
	needsChecks = needsChecks || len(m.queues) > 0 && e.mayNeedRerouting(dl.from, m)
	if needsChecks && e.shape != shapeHooked {
		dl.output.endRun()
		return dl.deliverEach(e, m).accepted
	}
	switch e.shape {
	case shapeNone:
		return false
	case shapeSingle:
		dl.output.endRun()
		dl.output.stage(&e.plain[0], m)
	case shapeQueue:
		dl.output.endRun()
		g := &e.queues[0]
		d := &g.members[dl.pickMember(g, m)]
		if d.count == 0 && !dl.output.pin(d.sub) {
			return dl.deliverEach(e, m).accepted
		}
		dl.output.stage(d, m)
	case shapeFanout:
		if m.replyPrefix != nil { // a run does not keep it
			dl.output.endRun()
			return dl.deliverEach(e, m).accepted
		}
		dl.output.addToRun(e, m)
	case shapeHooked:
		return dl.egress.add(e, m).accepted
	default:
		dl.output.endRun()
		return dl.deliverEach(e, m).accepted
	}
	return true
}

// deliverStored is deliver for a message that may have a StoredSubject or a share.
func (dl *deliverer) deliverStored(e *matchEntry, m *Message) offerResult {
	e = dl.matcher.forShare(e, m)
	if m.StoredSubject == nil {
		return offerResult{accepted: dl.deliver(e, m)}
	}
	if e.mayJoinBatch() && e.hooksApplyToStored(dl.from, m.StoredSubject, m.Header()) {
		return dl.egress.add(e, m)
	}
	dl.output.endRun()
	return dl.deliverEach(e, m)
}

// deliverTraceable is deliver for a message that may be traced.
func (dl *deliverer) deliverTraceable(e *matchEntry, m *Message) bool {
	if dl.tracer.current == nil {
		return dl.deliverStored(e, m).accepted
	}
	e = dl.gate.awaitRelease(dl.matcher.forShare(e, m))
	dl.gate.awaitReplay(e)
	dl.output.endRun()
	if m.kind == verdict.GetResponse {
		return dl.deliverGet(e, m)
	}
	if e.isCopy(m) {
		return dl.deliverCopy(e, m)
	}
	if e.hooked || m.StoredSubject != nil && e.hooksApplyToStored(dl.from, m.StoredSubject, m.Header()) {
		return dl.egress.add(e, m).accepted
	}
	return dl.deliverEach(e, m).accepted
}

// deliverEach is the general case of deliver: it checks every destination. Egress hooks must have run. It reports an
// excess to the sender, and returns none.
func (dl *deliverer) deliverEach(e *matchEntry, m *Message) offerResult {
	var result offerResult
	if e.closed {
		dl.feedback.reportClosed(e)
		return result
	}
	if e.takesReplyPath(dl.from, m) {
		result = dl.offer(e.replyPath, m)
	} else {
		result = dl.offerAll(e, m)
	}
	if result.refusedCommand {
		dl.feedback.reportRefusedCommand(e.account(dl.from).name, e.subject)
		result.refusedCommand = false
	}
	if len(dl.backlogger.entries) > 0 {
		dl.backlogger.flushToBacklogs()
	}
	for i := 0; i < len(e.services) && m.audience != peerproto.StreamOnly; i++ {
		result.accepted = dl.importer.request(&e.services[i], m) || result.accepted
	}
	if e.response {
		result = result.merge(dl.importer.respond(e, m))
	}
	if result.excess != "" {
		result.accepted = dl.reportExcess(e, m, result.excess, result.accepted)
		result.excess = ""
	}
	if result.denial != nil && !result.accepted {
		dl.egress.reportDenial(m.Reply, result.denial)
		result.accepted = true // the consumer must not take it back
	}
	result.denial = nil
	return result
}

// deliverTo offers m to those destinations of e that belong to a target, and to one of them in each queue group.
func (dl *deliverer) deliverTo(t *Target, e *matchEntry, m *Message) {
	dl.output.endRun()
	isOwn := func(d destination) bool { return d.leadsTo(t) }
	for i := range e.plain {
		if isOwn(e.plain[i]) {
			dl.offer(e.plain[i].narrowedTo(t), m)
		}
	}
	for _, g := range e.queues {
		if i := slices.IndexFunc(g.members, isOwn); i >= 0 {
			dl.offer(g.members[i].narrowedTo(t), m)
		}
	}
}

// offerAll offers m to the plain destinations and the queue groups of e.
func (dl *deliverer) offerAll(e *matchEntry, m *Message) offerResult {
	crossing := forward.Unaffected
	if e.storesImported && m.delegated {
		crossing = dl.crossingOf(e, m)
		dl.reportCrossing(e, m, crossing)
	}
	if e.hasOwnMember {
		m = dl.withoutReturn(m)
	}
	result := offerResult{accepted: !crossing.Passes()}
	for i := range e.plain {
		if d := &e.plain[i]; m.phase.serves(d) && (crossing.Passes() || !d.isOneWay(m.Reply)) {
			result = result.merge(dl.offer(d, m))
		}
	}
	served := 0
	for i := range e.queues {
		if g := &e.queues[i]; m.phase.servesGroup(g.name()) && (!e.routed(dl.from) || g.namedIn(m)) {
			offered := dl.offerGroup(g, m)
			result = result.merge(offered)
			g.served = offered.accepted || offered.excess != "" // the sender hears of an excess
			if g.served {
				served++
			}
		}
	}
	e.countCrowdUse()
	dl.peers.sendFrames(e, m)
	if len(m.queues) > 0 && e.routed(dl.from) {
		result = result.merge(dl.rerouter.reroute(e, m, served))
	}
	return result
}

// offerGroup delivers m to one member. It tries the preferred members from a random start, and then the others.
func (dl *deliverer) offerGroup(g *queueGroup, m *Message) offerResult {
	if m.share&leafshare.Rerouting != 0 {
		return dl.rerouter.offerToNextServer(g, m)
	}
	var result offerResult
	start := dl.pickMember(g, m)
	if start >= g.preferred { // a stream's leader, in another cluster
		result = dl.offerMember(g, start, m)
		if result.accepted {
			return result
		}
	}
	for i := range g.preferred {
		result = result.merge(dl.offerMember(g, (start+i)%g.preferred, m))
		if result.accepted {
			return result
		}
	}
	for i := g.preferred; i < len(g.members); i++ {
		result = result.merge(dl.offerMember(g, i, m))
		if result.accepted {
			return result
		}
	}
	if m.transformed != nil {
		result.accepted = dl.egress.sendToShortMember(g, m) || dl.egress.offerToNewMembers(g, m).accepted
		if result.accepted {
			return result
		}
	}
	first := &g.members[start]
	if dl.from.dispatcher.limits.Load().NoStall && dl.readerCheck.check(first, m) == skipCongested {
		dl.feedback.reportCongested(first)
	}
	return result
}

// offer delivers m to d if nothing prevents that.
func (dl *deliverer) offer(d *destination, m *Message) offerResult {
	if d.crowd != nil {
		return dl.offerCrowd(d, m)
	}
	if dl.tracer.current != nil {
		return dl.offerTraced(d, m)
	}
	reason := dl.readerCheck.check(d, m)
	if reason == deliverable {
		return dl.send(d, m)
	}
	if reason == skipStoredDenied {
		return dl.withholdDenied(d, m)
	}
	if reason == skipCongested && d.sub.queue == "" {
		dl.feedback.reportCongested(d)
	}
	return skipped(reason)
}

// send stages m for d. It is not accepted if the subscription has reached its limit or a peer cannot take it.
func (dl *deliverer) send(d *destination, m *Message) offerResult {
	t := d.sub.target
	if t.peer != nil {
		return dl.peers.offerPeer(d, m)
	}
	if d.sub.queue != "" && d.count == 0 && !dl.output.pin(d.sub) {
		return offerResult{}
	}
	if it := m.transformed; it != nil {
		if it.omits(d.hook) { // its session delivers the stored copy
			return offerResult{accepted: true}
		}
		if it.outputsOf(d.hook) != nil {
			return offerResult{accepted: !d.isShortMember(m) && dl.egress.sendOutputs(d, m)}
		}
		it.reached = true
	}
	if t.shifts.Load() != nil {
		m = dl.egress.renumber(d, m)
	}
	return offerResult{accepted: dl.sendTransformed(d, m)}
}

// sendTransformed is send for a message that has passed the hooks of a receiver on this server.
func (dl *deliverer) sendTransformed(d *destination, m *Message) bool {
	sub, last := d.sub, false
	if d.marksCopies && m.StoredSubject == nil {
		m = m.withOrigin(m.Subject)
	}
	if dl.splitter.current != nil && sub.takesBundles() {
		dl.splitter.holdPart(d, m)
		return true
	}
	if dl.splitter.current != nil && m.forStreamsOnly() {
		return false
	}
	if d.deferred && dl.backlogger.needsBacklog(d, m) {
		dl.backlogger.stageForBacklog(d, m)
		return true
	}
	if m.kind == verdict.GetResponse {
		m = dl.egress.unmarked(m)
	}
	if limit := sub.limit.Load(); limit > 0 {
		n := sub.delivered.Add(1)
		if n > limit {
			return false
		}
		last = n == limit
		d.count-- // stage counts it again
	}
	subscriber := sub.target.subscriber
	if subscriber != nil {
		subscriber.Delivering(sub, d.localSubject(m), m)
	}
	dl.output.stage(d, m)
	if last {
		subscriber.Expire(sub)
	}
	return true
}

// pickMember returns the index of a random preferred member, unless one takes all, or m is for a stream's leader.
func (dl *deliverer) pickMember(g *queueGroup, m *Message) int {
	if dl.writes.exist() {
		if i := dl.leaderMember(g, m); i >= 0 {
			return i
		}
	}
	if g.takesAll != nil && g.takesAll() {
		return 0
	}
	if len(g.weights) <= 1 {
		return dl.random.below(g.preferred)
	}
	i, _ := slices.BinarySearch(g.weights, dl.random.pcg.Uint64()%g.weights[len(g.weights)-1]+1)
	return i
}

// respondToSender sends the server's own response to a request of the source's connection.
func (dl *deliverer) respondToSender(reply, body []byte) {
	if dl.from.isLeaf() || !dl.from.echo || dl.tracer.current != nil {
		// The source would skip its own connection, or trace the response.
		dl.from.dispatcher.respond(dl.from.account, reply, nil, body)
		return
	}
	dl.respondIn(dl.from.account, reply, nil, body) // the responses of one batch share a write
}

// respondIn sends the server's own response to a request of an account.
func (dl *deliverer) respondIn(a *Account, reply, block, body []byte) {
	response := BuildMessage(nil, a.name, reply, nil, block, body)
	response.MarkDelegated()
	to := &matchEntry{scope: &importScope{account: a}}
	dl.builder.buildInScope(to, response.Subject)
	to.services = nil
	dl.deliver(to, &response)
}
