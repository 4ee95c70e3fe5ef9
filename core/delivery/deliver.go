package delivery

import (
	"fmt"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// deliver sends m to the destinations of e, and reports whether any accepted it.
func (s *Source) deliver(e *matchEntry, m *Message) bool {
	if m.audience == peerproto.StreamOnly {
		return s.gate.deliverToStream(e, m)
	}
	passesGate := e.needsAdmission() || s.split != nil && e.stream != nil // a part may have to follow earlier ones
	if passesGate && m.audience == peerproto.Everyone && !m.phase.isDeferred() {
		next, accepted := s.gate.admit(e, m)
		if next == nil {
			return accepted
		}
		e = next
	}
	if m.kind == verdict.GetResponse {
		return s.deliverGet(e, m)
	}
	if e.watchesCopies && e.isCopy(m) {
		return s.deliverCopy(e, m)
	}
	needsChecks := len(m.Payload)+len(m.Reply) > e.safeSize || s.split != nil || m.audience != peerproto.Everyone
	needsChecks = needsChecks || m.phase != nil || m.delegated && e.checksDelegated(m)
	needsChecks = needsChecks || len(m.queues) > 0 && e.mayNeedRerouting(s, m)
	needsChecks = needsChecks || e.rewritesHeaders && m.HeaderSize > 0
	if needsChecks && e.shape != shapeHooked {
		s.output.endRun()
		return s.deliverEach(e, m).accepted
	}
	switch e.shape {
	case shapeNone:
		return false
	case shapeSingle:
		s.output.endRun()
		s.output.stage(&e.plain[0], m)
	case shapeQueue:
		s.output.endRun()
		g := &e.queues[0]
		d := &g.members[s.pickMember(g)]
		if d.count == 0 && !s.output.pin(d.sub) {
			return s.deliverEach(e, m).accepted
		}
		s.output.stage(d, m)
	case shapeFanout:
		if m.replyPrefix != nil { // a run does not keep it
			s.output.endRun()
			return s.deliverEach(e, m).accepted
		}
		s.output.addToRun(e, m)
	case shapeHooked:
		return s.egress.add(e, m).accepted
	default:
		s.output.endRun()
		return s.deliverEach(e, m).accepted
	}
	return true
}

// deliverStored is deliver for a message that may have a StoredSubject or a share.
func (s *Source) deliverStored(e *matchEntry, m *Message) offerResult {
	e = e.forShare(s, m)
	if m.StoredSubject == nil {
		return offerResult{accepted: s.deliver(e, m)}
	}
	if e.mayJoinBatch() && e.hooksApplyToStored(s, m.StoredSubject, m.Header()) {
		return s.egress.add(e, m)
	}
	s.output.endRun()
	return s.deliverEach(e, m)
}

// deliverTraceable is deliver for a message that may be traced.
func (s *Source) deliverTraceable(e *matchEntry, m *Message) bool {
	if s.trace == nil {
		return s.deliverStored(e, m).accepted
	}
	e = s.gate.awaitRelease(e.forShare(s, m))
	s.gate.awaitReplay(e)
	s.output.endRun()
	if m.kind == verdict.GetResponse {
		return s.deliverGet(e, m)
	}
	if e.isCopy(m) {
		return s.deliverCopy(e, m)
	}
	if e.hooked || m.StoredSubject != nil && e.hooksApplyToStored(s, m.StoredSubject, m.Header()) {
		return s.egress.add(e, m).accepted
	}
	return s.deliverEach(e, m).accepted
}

// deliverEach is the general case of deliver: it checks every destination. Egress hooks must have run. It reports an
// excess to the sender, and returns none.
func (s *Source) deliverEach(e *matchEntry, m *Message) offerResult {
	var result offerResult
	if e.closed {
		s.reportClosed(e)
		return result
	}
	if e.takesReplyPath(s, m) {
		result = s.offer(e.replyPath, m)
	} else {
		result = s.offerAll(e, m)
	}
	if result.refusedCommand {
		s.reportRefusedCommand(e.account(s).name, e.subject)
		result.refusedCommand = false
	}
	if len(s.backlogEntries) > 0 {
		s.flushToBacklogs()
	}
	for i := 0; i < len(e.services) && m.audience != peerproto.StreamOnly; i++ {
		result.accepted = s.importer.request(&e.services[i], m) || result.accepted
	}
	if e.response {
		result = result.merge(s.importer.respond(e, m))
	}
	if result.excess != "" {
		result.accepted = s.reportExcess(e, m, result.excess, result.accepted)
		result.excess = ""
	}
	return result
}

// offerAll offers m to the plain destinations and the queue groups of e.
func (s *Source) offerAll(e *matchEntry, m *Message) offerResult {
	crossing := forward.Unaffected
	if e.storesImported && m.delegated {
		crossing = e.crossingOf(s, m)
		e.reportCrossing(s, m, crossing)
	}
	if e.hasOwnMember {
		m = s.withoutReturn(m)
	}
	result := offerResult{accepted: !crossing.Passes()}
	for i := range e.plain {
		if d := &e.plain[i]; m.phase.serves(d) && (crossing.Passes() || !d.isOneWay(m.Reply)) {
			result = result.merge(s.offer(d, m))
		}
	}
	served := 0
	for i := range e.queues {
		if g := &e.queues[i]; m.phase.servesGroup(g.name()) && (!e.routed(s) || g.namedIn(m)) {
			offered := s.offerGroup(g, m)
			result = result.merge(offered)
			g.served = offered.accepted || offered.excess != "" // the sender hears of an excess
			if g.served {
				served++
			}
		}
	}
	s.sendFrames(e, m)
	if len(m.queues) > 0 && e.routed(s) {
		result = result.merge(s.reroute(e, m, served))
	}
	return result
}

// offerGroup delivers m to one member. It tries the preferred members from a random start, and then the others.
func (s *Source) offerGroup(g *queueGroup, m *Message) offerResult {
	if m.share&leafshare.Rerouting != 0 {
		return s.offerToNextServer(g, m)
	}
	var result offerResult
	start := s.pickMember(g)
	for i := range g.preferred {
		result = result.merge(s.offerMember(g, (start+i)%g.preferred, m))
		if result.accepted {
			return result
		}
	}
	for i := g.preferred; i < len(g.members); i++ {
		result = result.merge(s.offerMember(g, i, m))
		if result.accepted {
			return result
		}
	}
	if m.transformed != nil {
		result.accepted = s.egress.sendToShortMember(g, m) || s.egress.offerToNewMembers(g, m).accepted
		if result.accepted {
			return result
		}
	}
	if first := &g.members[start]; s.dispatcher.limits.Load().NoStall && s.check(first, m) == skipCongested {
		s.reportCongested(first)
	}
	return result
}

// offer delivers m to d if nothing prevents that.
func (s *Source) offer(d *destination, m *Message) offerResult {
	if s.trace != nil {
		return s.offerTraced(d, m)
	}
	reason := s.check(d, m)
	if reason == deliverable {
		return s.send(d, m)
	}
	if reason == skipCongested && d.sub.queue == "" {
		s.reportCongested(d)
	}
	return skipped(reason)
}

func (s *Source) reportCongested(d *destination) {
	t := d.sub.target
	s.dispatcher.drops.Report(drops.NoStall, 1, t.id, func() string {
		return fmt.Sprintf("the subscription to %.256q of connection %d in account %q: it is slow, and "+
			"no_fast_producer_stall is set", d.sub.subject, t.id, d.sub.account.name)
	})
}

// check returns the reason to skip d, if there is one.
func (s *Source) check(d *destination, m *Message) skipReason {
	t := d.sub.target
	switch {
	case t == s.own && !s.echo:
		return skipNoEcho
	case len(s.cluster) > 0 && s.fromCluster(d.sub) && d.shadow == nil && m.share&leafshare.Rerouting == 0:
		return skipNoEcho
	case m.audience != peerproto.Everyone && !d.belongsTo(m.audience):
		return skipAudience
	case len(m.trail) > 0 && s.isForOriginCluster(m) && !s.fromCluster(d.sub):
		return skipAudience
	// The same server may have announced a plain subscription on another route, to which the account has moved.
	case d.sub.closed.Load() && (t.peer == nil || t.peer.Routes == nil || d.sub.queue != ""):
		return skipUnsubscribed
	case m.delegated && d.command:
		return skipCommand
	case s.output.canStall() && t.out.Congested() && s.dispatcher.limits.Load().NoStall:
		return skipCongested
	case d.sub.filtered.Load() && t.subscriber.Denies(d.sub, d.localSubject(m)):
		return skipDenied
	case m.StoredSubject != nil && t.subscriber != nil && t.subscriber.DeniesStored(d.sub, m.StoredSubject):
		return skipStoredDenied
	case m.kind != verdict.Published && s.stagesActive() && s.refuses(d, m):
		return skipDenied
	}
	return deliverable
}

// send stages m for d. It is not accepted if the subscription has reached its limit or a peer cannot take it.
func (s *Source) send(d *destination, m *Message) offerResult {
	t := d.sub.target
	if t.peer != nil {
		return s.offerPeer(d, m)
	}
	if d.sub.queue != "" && d.count == 0 && !s.output.pin(d.sub) {
		return offerResult{}
	}
	if it := m.transformed; it != nil {
		if it.outputsOf(d.hook) != nil {
			return offerResult{accepted: !d.isShortMember(m) && s.egress.sendOutputs(d, m)}
		}
		it.reached = true
	}
	if t.shifts.Load() != nil {
		m = s.egress.renumber(d, m)
	}
	return offerResult{accepted: s.sendTransformed(d, m)}
}

// sendTransformed is send for a message that has passed the hooks of a receiver on this server.
func (s *Source) sendTransformed(d *destination, m *Message) bool {
	sub, last := d.sub, false
	if d.marksCopies && m.StoredSubject == nil {
		m = m.withOrigin(m.Subject)
	}
	if s.split != nil && sub.takesBundles() {
		s.holdPart(d, m)
		return true
	}
	if s.split != nil && m.forStreamsOnly() {
		return false
	}
	if d.deferred && s.needsBacklog(d, m) {
		s.stageForBacklog(d, m)
		return true
	}
	if m.kind == verdict.GetResponse {
		m = s.egress.unmarked(m)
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
	s.output.stage(d, m)
	if last {
		subscriber.Expire(sub)
	}
	return true
}

// skipReason says why a destination does not get a message.
type skipReason uint8

const (
	deliverable skipReason = iota
	skipNoEcho
	skipUnsubscribed
	skipDenied
	skipStoredDenied
	skipCongested
	skipLimit
	skipClosed
	skipAudience
	skipCommand
)

// String returns the text used in message traces.
func (r skipReason) String() string {
	return [...]string{
		deliverable:      "",
		skipNoEcho:       "Not delivered because of no echo",
		skipUnsubscribed: "Not delivered because subscription is closed",
		skipDenied:       "Not delivered because subscription denies this subject",
		skipStoredDenied: "Not delivered because subscription denies this subject",
		skipCongested:    "Not delivered because fast producer not stalled and consumer is slow",
		skipLimit:        "Not delivered because auto-unsubscribe exceeded",
		skipClosed:       "Not delivered because client is closed",
		skipAudience:     "Not delivered because the stream gets the message separately",
		skipCommand:      "Not delivered because a message that is sent for another cannot be a command",
	}[r]
}
