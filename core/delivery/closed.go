package delivery

import (
	"fmt"

	"github.com/trellismq/trellis/core/delivery/drops"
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
func (e *matchEntry) isClosed(s *Source, a *Account) bool {
	switch {
	case !s.generation.rulesOf(a).closes(e.subject):
		return false
	case e.scope != nil: // it comes from another account
		return true
	case s.sendsFor == forEvents:
		return false
	case s.sendsFor == forLeaderQueue: // no other message on a closed subject has entered the queue
		return false
	case s.isLeaf(): // it has its own configuration, and cannot show that a server has written the message
		return true
	case e.routed(s): // a server without the option, such as 0.11, passes on whatever its clients publish
		return !s.peer.peer.ClientEvents
	}
	return true
}

// importsToClosed reports whether sub is the shadow of an import that gives the entry's messages a closed subject.
func (e *matchEntry) importsToClosed(s *Source, sub *Subscription) bool {
	link := sub.shadowOf
	if link == nil {
		return false
	}
	rules := s.generation.rulesOf(link.parent.account)
	return rules.events != 0 && rules.closes(link.stream.AppendLocal(nil, e.subject))
}

// reportClosed counts and logs a message on the closed subject of e.
func (s *Source) reportClosed(e *matchEntry) {
	a := e.account(s)
	if !s.isLeaf() || e.scope != nil {
		s.dispatcher.drops.Report(drops.Command, 1, s.id(), func() string {
			return fmt.Sprintf("%.256q in account %q: with client_events, only the server publishes there",
				e.subject, a.name)
		})
		return
	}
	// If both sides have the option, a subscriber on one draws the events of the other. That is no loss.
	logged := a.loggedLeafEvent.Swap(true)
	if !logged {
		s.dispatcher.config.Log.Noticef("Account %q has client_events, so it takes no message on %.256q from a leaf "+
			"node connection. To receive those, map them to another subject", a.name, e.subject)
	}
}

// refuseClosed refuses a message whose subject is closed, as published or after its transforms.
func (p *Publisher) refuseClosed(e *matchEntry) {
	s := &p.source
	if s.isLeaf() { // a violation would end the connection
		s.reportClosed(e)
	} else {
		s.trace.Refuse(s.sender.DeniedSubject(e.subject))
	}
	s.reportRefusal()
}
