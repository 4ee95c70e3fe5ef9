package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/internal/verdict"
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
	getsMessage                // its reply subject gets a stored message
	takesSnapshot              // its response has the stored messages of any subject
	usesRight                  // none of these, but its reply subject must be the user's; see mayDirectTo
)

// delegationOn returns the kind of the requests on a subject of any domain, if the source's permissions may limit them.
func (pc *publishCheck) delegationOn(name []byte) delegation {
	isAck := header.HasPrefix(name, ackPrefix) && !header.HasPrefix(name, ackPrefix+"API.") // too frequent to search
	if isAck && !pc.batch.stagesActive() {
		return noDelegation
	}
	has := func(part string) bool { return !isAck && bytes.Contains(name, []byte(part)) }
	switch {
	case !isAck && rights.IsSnapshotRequest(name) && pc.hasDenyList():
		return takesSnapshot
	case !pc.restricted() || !header.HasPrefix(name, "$JS."):
	case has(".API.CONSUMER.CREATE."), has(".API.CONSUMER.DURABLE.CREATE."):
		return createsConsumer
	case (has(".API.DIRECT.GET.") || has(".API.STREAM.MSG.GET.")) && pc.hasDenyList():
		return getsMessage
	case has(".API.CONSUMER.MSG.NEXT.") && pc.batch.stagesActive():
		return pullsMessages
	case header.HasPrefix(name, ackPrefix) && pc.batch.stagesActive():
		return acknowledges
	}
	return noDelegation
}

// shares reports whether the account's messages can reach other accounts.
func (a *Account) shares() bool { return len(a.Exports()) > 0 || len(a.imports.Load().services) > 0 }

// deniedDelegation returns a subject that m asks the server to use, and that the client may not use itself, or nil.
// The subjects in a request to another account are not the client's: see importer.withRights.
func (pc *publishCheck) deniedDelegation(e *matchEntry, m *Message) []byte {
	switch {
	case len(e.services) > 0:
	case e.delegation == createsConsumer:
		return pc.deniedByConsumer(m.Body())
	case e.delegation == pullsMessages, e.delegation == acknowledges && header.HasPrefix(m.Body(), "+NXT"):
		if pc.deniesDestination(verdict.ConsumerDelivery, m.Reply, 0) {
			return m.Reply
		}
	case m.schedules:
		return pc.deniedSchedule(m.Header())
	}
	return nil
}

// isStoredOn reports whether a stream stores what is sent to a subject, and not just to audit the traffic of others. No
// deny list applies to the messages that it gets.
func (pc *publishCheck) isStoredOn(name []byte) bool {
	return len(name) > 0 && !header.HasPrefix(name, "_INBOX.") &&
		pc.from.dispatcher.streams.acking(pc.from.account.name, name) != ""
}

func (pc *publishCheck) deniedByConsumer(body []byte) []byte {
	deliveries, deadLetters, forwards := rights.ConsumerDestinations(body)
	switch {
	case pc.deniesDestination(verdict.ConsumerDelivery, deliveries, 0):
		return deliveries
	case pc.deniesDestination(verdict.UserCopy, deadLetters, verdict.ToDeadLetters):
		return deadLetters
	case subject.ValidSubscription(forwards) && !pc.mayPublishAll(forwards): // JetStream refuses an invalid one
		return []byte(forwards)
	}
	return nil
}

// deniedSchedule checks only the subjects that transforms select, or that a deny list hides. nats-server checks none.
func (pc *publishCheck) deniedSchedule(block []byte) []byte {
	target, source := header.Get(block, scheduleTargetField), header.Get(block, scheduleSourceField)
	isSelected := func(name []byte) bool {
		return pc.batch.stagesActive() &&
			pc.batch.pipeline.SelectedAt(pipeline.AllHooks, pc.from.account.name, name, nil)
	}
	switch {
	case pc.deniesDestination(verdict.UserCopy, target, 0):
		return target
	case len(source) > 0 && (pc.hides(source) || isSelected(source) && !pc.mayRead(source)):
		return source
	}
	return nil
}
