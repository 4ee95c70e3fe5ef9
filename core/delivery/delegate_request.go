package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
)

// Some requests name subjects on which JetStream later reads or publishes for the client. Only the client's own server
// knows its permissions, so they are checked here.

const (
	scheduleTargetField = "Nats-Schedule-Target"
	scheduleSourceField = "Nats-Schedule-Source"
)

// delegation is a kind of request that names such subjects.
type delegation uint8

const (
	noDelegation    delegation = iota
	createsConsumer            // its body names the subjects of deliveries, forwards and dead letters
	pullsMessages              // its reply subject gets deliveries
	acknowledges               // the same, if its body is "+NXT"
)

// restricted reports whether the source may have permissions.
func (s *Source) restricted() bool { return s.permissions != nil || s.isHub() }

// mayPublish reports whether a restricted source may publish on a subject.
func (s *Source) mayPublish(name []byte) bool {
	if s.isLeaf() {
		return s.leaf.Gate.MayReceive(name)
	}
	return CanPublish(s.permissions, name)
}

// mayPublishAll reports whether a restricted source may publish on every subject of a pattern.
func (s *Source) mayPublishAll(pattern string) bool {
	if s.isLeaf() {
		return s.leaf.Gate.MayReceiveAll(pattern)
	}
	return s.permissions.CanPublishAll(pattern)
}

// mayRead reports whether a restricted source may get the messages on a subject.
func (s *Source) mayRead(name []byte) bool {
	if s.isLeaf() {
		return s.leaf.Gate.MaySend(name, "")
	}
	return !s.permissions.DeliveryDenied(name, "")
}

// delegationOn returns the kind of the requests on a subject of any domain, if the source's permissions may limit them.
func (s *Source) delegationOn(name []byte) delegation {
	isAck := header.HasPrefix(name, ackPrefix) && !header.HasPrefix(name, ackPrefix+"API.") // too frequent to search
	has := func(part string) bool { return !isAck && bytes.Contains(name, []byte(part)) }
	switch {
	case !s.restricted() || !header.HasPrefix(name, "$JS."):
	case has(".API.CONSUMER.CREATE."), has(".API.CONSUMER.DURABLE.CREATE."):
		return createsConsumer
	case has(".API.CONSUMER.MSG.NEXT.") && s.stagesActive():
		return pullsMessages
	case header.HasPrefix(name, ackPrefix) && s.stagesActive():
		return acknowledges
	}
	return noDelegation
}

// deniesReply reports whether a client may not ask for responses on a subject.
func (s *Source) deniesReply(name []byte) bool {
	if !s.role().MayReply(name) {
		return true
	}
	if s.kind == KindClient && s.generation.rulesOf(s.account).closes(name) {
		return true
	}
	return s.permissions != nil && s.deniesDestination(verdict.Published, name, 0)
}

// screenHeader returns a client's message, or a copy of it without forged fields and marked for authorization.
func (s *Source) screenHeader(m *Message) *Message {
	if s.kind != KindClient {
		return m
	}
	if s.hasForgedMark(m) {
		m = m.withoutMark()
	}
	if !s.stagesActive() {
		return m
	}
	if origin.Present(m.Header()) && s.mayTrustOrigins(m.Header()) {
		m = m.withBlock(origin.Remove(m.Header()), m.Body())
	}
	if s.permissions != nil && bytes.Contains(m.Header(), []byte(scheduleTargetField)) {
		marked := *m
		marked.schedules = true
		return &marked
	}
	return m
}

// screenFromLeaf is screenHeader for a leaf node, which passes on what its clients write. It also makes copies of its
// own, so the origins stay, as unverified ones.
func (s *Source) screenFromLeaf(m *Message) {
	m.schedules = !m.kind.IsStored() && bytes.Contains(m.Header(), []byte(scheduleTargetField))
	if m.kind == verdict.GetResponse {
		get := m.parseGet()
		if get != nil && origin.Present(get.Stored.Header) && s.mayTrustOrigins(get.Stored.Header) {
			stored := get.Stored
			stored.Header = origin.Unverified(stored.Header)
			*m = *m.withBlock(get.With(&stored))
		}
	} else if origin.Present(m.Header()) && s.mayTrustOrigins(m.Header()) {
		*m = *m.withBlock(origin.Unverified(m.Header()), m.Body())
	}
}

// mayTrustOrigins reports whether a transform may select a message of the source by its origins, in this account or in
// one that the message can reach.
func (s *Source) mayTrustOrigins(block []byte) bool {
	a := s.account
	return a.shares() && s.pipeline.HasEgressStages() || s.pipeline.SelectedAt(pipeline.EgressHooks, a.name, nil, block)
}

// shares reports whether the account's messages can reach other accounts.
func (a *Account) shares() bool { return len(a.Exports()) > 0 || len(a.imports.Load().services) > 0 }

// deniedDelegation returns a subject that m asks the server to use, and that the client may not use itself, or nil.
// The subjects in a request to another account are not the client's: see importer.withRights.
func (s *Source) deniedDelegation(e *matchEntry, m *Message) []byte {
	switch {
	case len(e.services) > 0:
	case e.delegation == createsConsumer:
		return s.deniedByConsumer(m.Body())
	case e.delegation == pullsMessages, e.delegation == acknowledges && header.HasPrefix(m.Body(), "+NXT"):
		if s.deniesDestination(verdict.ConsumerDelivery, m.Reply, 0) {
			return m.Reply
		}
	case m.schedules:
		return s.deniedSchedule(m.Header())
	}
	return nil
}

func (s *Source) deniedByConsumer(body []byte) []byte {
	deliveries, deadLetters, forwards := rights.ConsumerDestinations(body)
	switch {
	case s.deniesDestination(verdict.ConsumerDelivery, deliveries, 0):
		return deliveries
	case s.deniesDestination(verdict.UserCopy, deadLetters, verdict.ToDeadLetters):
		return deadLetters
	case subject.ValidSubscription(forwards) && !s.mayPublishAll(forwards): // JetStream refuses an invalid one
		return []byte(forwards)
	}
	return nil
}

// deniedSchedule checks only the subjects that transforms select. nats-server checks none.
func (s *Source) deniedSchedule(block []byte) []byte {
	target, source := header.Get(block, scheduleTargetField), header.Get(block, scheduleSourceField)
	switch {
	case s.deniesDestination(verdict.UserCopy, target, 0):
		return target
	case len(source) > 0 && s.pipeline.SelectedAt(pipeline.AllHooks, s.account.name, source, nil) && !s.mayRead(source):
		return source
	}
	return nil
}

// logDelegation reports the first request of a leaf node that is dropped for a subject which it names.
func (p *Publisher) logDelegation(request, named []byte) {
	if !p.delegationLogged {
		p.delegationLogged = true
		p.source.sender.Errorf("Permissions Violation: a request on %.256q names %.256q, which the leafnode user "+
			"may not use; such requests are dropped", request, named)
	}
}
