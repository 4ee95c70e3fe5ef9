package delivery

import (
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/reserved"
)

// A consumer's delivery names its stored subject in the reply, "$JS.ACK...@subject", and receivers see that subject.
// Nothing distinguishes a real delivery from a forged one, and servers behind a route or gateway do not know the leaf
// node's user. So the entry server checks the stored subject, and removes one that fails. The message then arrives
// under its delivery subject, which the user may publish to.

// checkStoredSubject removes a stored subject that the leaf node may not present. e is the entry after mappings.
func (p *Publisher) checkStoredSubject(e *matchEntry, m *Message) {
	s := &p.source
	switch {
	case reserved.NoStoredSubject.Covers(e.subject), !subject.ValidSubscription(m.StoredSubject):
	case s.leaf.Gate.MayPresent(m.StoredSubject):
		return
	case !p.storedLogged:
		p.storedLogged = true
		s.sender.Errorf("Leafnode user may not publish to %.256q, the stored subject of a JetStream delivery; "+
			"such messages keep their delivery subject", m.StoredSubject)
	}
	m.StoredSubject = nil
	s.classify(m)
}
