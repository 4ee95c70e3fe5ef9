package delivery

import (
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/internal/base/reserved"
)

// In an account with client events, their subjects are closed: only servers publish there. A message can get a subject
// in many ways, but each ends in a match entry. So the entry of a closed subject has no receivers, whatever its source.

// isEventSubject reports whether a subject is that of client events, or of an MQTT copy of one.
func isEventSubject(name []byte) bool {
	return reserved.ClientEvents.Covers(name) || mqttcopy.AnyOriginal(name, reserved.ClientEvents.Covers)
}

// closes reports whether only servers may publish on a subject.
func (r *accountRules) closes(name []byte) bool { return r.events != 0 && isEventSubject(name) }

// IsClosedSubject reports whether only servers may publish on a subject in an account.
func (d *Dispatcher) IsClosedSubject(account string, name []byte) bool {
	if !isEventSubject(name) {
		return false
	}
	a, err := d.Account(account)
	return err == nil && a.EventTypes() != 0
}

// isClosed reports whether the entry's subject is closed to its source in the account a.
func (eb *entryBuilder) isClosed(e *matchEntry, a *Account) bool {
	switch {
	case e.hasMark:
		return eb.isForgedMark(e)
	case !eb.batch.generation.rulesOf(a).closes(e.subject):
		return false
	case e.scope != nil: // it comes from another account
		return true
	case eb.from.sendsFor == forEvents:
		return false
	case eb.from.sendsFor == forLeaderQueue: // no other message on a closed subject has entered the queue
		return false
	case eb.from.isLeaf(): // it has its own configuration, and cannot show that a server has written the message
		return true
	case e.routed(eb.from): // a server without the option, such as nats-server, passes on whatever its clients publish
		return !eb.from.peer.peer.ClientEvents
	}
	return true
}

// importsToClosed reports whether sub is the shadow of an import that gives the entry's messages a closed subject.
func (eb *entryBuilder) importsToClosed(e *matchEntry, sub *Subscription) bool {
	link := sub.shadowOf
	if link == nil {
		return false
	}
	rules := eb.batch.generation.rulesOf(link.parent.account)
	return rules.events != 0 && rules.closes(link.stream.AppendLocal(nil, e.subject))
}

// refuseClosed refuses a message whose subject is closed, as published or after its transforms.
func (p *Publisher) refuseClosed(e *matchEntry) {
	s := &p.source
	if s.from.isLeaf() { // a violation would end the connection
		s.feedback.reportClosed(e)
	} else {
		s.tracer.current.Refuse(s.from.sender.DeniedSubject(e.subject))
	}
	s.feedback.reportRefusal()
}
