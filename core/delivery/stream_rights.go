package delivery

import (
	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/core/subject"
)

// This file applies a user's rights to streams, consumers and buckets; see package jsrights. An entry whose subject
// lacks a mark stays denied, so a message can use it only by way of markedEntry.

// holder returns the permissions of the source's user, if that may have rights.
func (pc *publishCheck) holder() *account.Permissions {
	if pc.from.isLeaf() {
		return pc.from.leaf.Gate.Holder()
	}
	return pc.permissions
}

// applyRights lifts the denial of a subject that the user's rights allow.
func (eb *entryBuilder) applyRights(e *matchEntry) {
	allowed, isComplete := eb.publishCheck.holder().JudgeByRights(e.subject)
	if !allowed || e.reserved || eb.from.isLeaf() && !eb.from.leaf.Gate.LetsIn(e.subject) {
		return
	}
	e.byRight = true
	if isComplete {
		e.denied = false
		e.gated = false
	}
	if e.delegation == noDelegation {
		e.delegation = usesRight
	}
}

// isUsualUseOfRight reports whether a message needs no authorization after all, as a get or a put of a stock client.
func (e *matchEntry) isUsualUseOfRight(m *Message) bool {
	return e.delegation == usesRight && !e.denied && !e.hasMark && !m.schedules &&
		(len(m.Reply) == 0 || jsrights.IsReplyInbox(subject.View(m.Reply)))
}

// mayDirectTo reports whether a user with rights may have responses or deliveries sent to a subject, which may be
// empty.
func (pc *publishCheck) mayDirectTo(name []byte) bool {
	return len(name) == 0 || pc.holder().IsInbox(name) || pc.mayPublish(name)
}

// markedSubject returns the subject for a message that a right allows, if that of e lacks a mark. The subject is nil if
// the user of a leaf node has just lost the right.
func (pc *publishCheck) markedSubject(e *matchEntry, m *Message) (marked []byte, lacksMark bool) {
	keepsDeliveries := false
	if e.delegation == createsConsumer {
		deliveries, _, _ := rights.ConsumerDestinations(m.Body())
		keepsDeliveries = !pc.mayDirectTo(deliveries)
	}
	if !keepsDeliveries && !e.denied && !e.gated {
		return nil, false
	}
	return pc.holder().MarkByRights(e.subject, keepsDeliveries), true
}

// markedEntry returns the entry for a client's message that a right allows.
func (p *Publisher) markedEntry(e *matchEntry, m *Message) *matchEntry {
	marked, _ := p.source.publishCheck.markedSubject(e, m)
	if marked == nil {
		return e
	}
	return p.source.matcher.lookup(marked)
}

// markFromLeaf is markedEntry for a leaf node connection, whose subjects are judged before the mappings. It returns nil
// if the message is refused.
func (li *leafInput) markFromLeaf(pc *publishCheck, e *matchEntry, m *Message) *matchEntry {
	if !pc.mayDirectTo(m.Reply) {
		li.logDelegation(m.Subject, m.Reply)
		return nil
	}
	marked, lacksMark := pc.markedSubject(e, m)
	switch {
	case !lacksMark:
		return e
	case marked == nil:
		return nil
	}
	m.Subject = marked
	return li.matcher.lookup(marked)
}

// hidesReply reports whether a subscription of a leaf node would get a reply although it is no inbox of its user. The
// gate lets all of _INBOX pass to a user with rights, because it does not see the subscription.
func (l *LeafLink) hidesReply(sub *Subscription, name []byte) bool {
	user := l.Gate.Holder()
	if user == nil || !jsrights.IsBelowInbox(subject.View(name)) {
		return false
	}
	filter := sub.subject
	if sub.shadowOf != nil {
		filter = sub.shadowOf.parent.subject
	}
	isOwn := user.CanSubscribe(filter, sub.queue) && !user.HidesFromShortInbox(filter, sub.queue, name)
	return !isOwn && !user.ListsAllowSubscription(subject.View(name), sub.queue)
}
