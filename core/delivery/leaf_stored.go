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
func (li *leafInput) checkStoredSubject(e *matchEntry, m *Message) {
	switch {
	case reserved.NoStoredSubject.Covers(e.subject), !subject.ValidSubscription(m.StoredSubject):
	case li.from.leaf.Gate.MayPresent(m.StoredSubject):
		return
	case !li.storedLogged:
		li.storedLogged = true
		li.from.sender.Errorf("Leafnode user may not publish to %.256q, the stored subject of a JetStream delivery; "+
			"such messages keep their delivery subject", m.StoredSubject)
	}
	m.StoredSubject = nil
	m.anonymous = true
	li.batch.classify(m)
}
