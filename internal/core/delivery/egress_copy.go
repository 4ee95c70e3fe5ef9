package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/internal/core/drops"
	"github.com/trellismq/trellis/internal/core/getresponse"
	"github.com/trellismq/trellis/internal/core/origin"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// Users choose the reply subject of a get, the subject of a consumer and that of a copy. Deliver transforms run only
// for clients, so a service on such a subject would get the original, and might store or quote it.

// deliverCopy is deliver for a message that names its origins. The entry's subject does not tell which hooks apply.
func (s *Source) deliverCopy(e *matchEntry, m *Message) bool {
	if e.mayJoinBatch() {
		return s.egress.add(e, m)
	}
	s.output.endRun()
	return s.deliverEach(e, m)
}

// isCopy reports whether transforms may select m by an origin.
func (e *matchEntry) isCopy(m *Message) bool {
	return m.HeaderSize > 0 && e.watchesCopies && origin.Present(m.Header())
}

// withOrigin returns a copy of m that names a subject as its latest origin.
func (m *Message) withOrigin(name []byte) *Message {
	return m.withBlock(origin.Add(m.Header(), name), m.Body())
}

// isStored reports whether m brings a message from a stream. A StoredSubject alone may come from an egress hook.
func (m *Message) isStored() bool {
	return getresponse.IsMark(m.Reply) || m.StoredSubject != nil && isConsumerDelivery(m)
}

// storedIn returns the stored message that m delivers or responds with.
func storedIn(m *Message) (name, block []byte, found bool) {
	if !getresponse.IsMark(m.Reply) {
		return m.StoredSubject, m.Header(), m.StoredSubject != nil
	}
	get := getresponse.Parse(m.Reply, m.Header(), m.Body())
	if get == nil {
		return nil, nil, false
	}
	return get.Stored.Subject, get.Stored.Header, true
}

// keepsFromService reports whether the service behind d must not get m. A stream may get a copy, whose origins it
// stores. The pipeline must be active.
func (s *Source) keepsFromService(d *destination, m *Message) bool {
	t, account := d.sub.target, d.sub.account.name
	if t.readsOriginals {
		return false
	}
	isStream := t.bundles != nil
	name, block, stored := storedIn(m)
	switch {
	case !stored && (isStream || m.HeaderSize == 0):
		return false
	case selectedAt(s.pipeline, transform.OnDeliver, account, name, block):
	case stored && getresponse.IsMark(m.Reply) && reserved.NoDelegation.Covers(m.Subject): // it would be a request or a record
	case stored && isStream && s.missesPublish(account, m):
	default:
		return false
	}
	s.logKept(m)
	return true
}

// missesPublish reports whether a stream would store m, a stored message, without a publish transform of the subject on
// which it arrives. A consumer's delivery keeps its stored subject, and has passed the transforms that select that.
func (s *Source) missesPublish(account string, m *Message) bool {
	return anyStage(s.pipeline, transform.OnPublish, func(stage *pipeline.Stage) bool {
		passed := m.StoredSubject != nil && selects(stage, account, m.StoredSubject)
		return !passed && selects(stage, account, m.Subject)
	})
}

// keepsFromImport reports whether m is a stored message or a copy that must not become a request to another account.
func (s *Source) keepsFromImport(r *serviceRoute, m *Message) bool {
	if !s.stagesActive() {
		return false
	}
	if !getresponse.IsMark(m.Reply) {
		return s.leavesMask(m, m.Account, r.service.exporter.name, r.service.Local)
	}
	name, block, stored := storedIn(m)
	selected := func(account string) bool { return selectedAt(s.pipeline, egressHooks, account, name, block) }
	if !stored || !selected(m.Account) && !selected(r.service.exporter.name) && !reserved.NoDelegation.Covers(r.entry.subject) {
		return false
	}
	s.logKept(m)
	return true
}

// keepsFromExport reports whether m must not reach d through its stream import. A mirror or source may get all that the
// exporter's API gives it. The pipeline must be active.
func (s *Source) keepsFromExport(d *destination, m *Message) bool {
	stream := d.shadow.shadowOf.stream
	return !d.sub.target.readsOriginals && s.leavesMask(m, stream.exporter.name, d.sub.account.name, stream.Remote)
}

// The header fields of the copies that any user can have made. Others are configured by an operator or administrator.
const deadLetterField, scheduledField = "Trellis-Consumer", "Nats-Scheduler"

// isDirectedByUser reports whether a user has chosen where m, a stored message or a copy, goes.
func (m *Message) isDirectedByUser() bool {
	return m.isStored() || header.Has(m.Header(), deadLetterField) || header.Has(m.Header(), scheduledField)
}

// leavesMask reports whether a user has directed m so that it would leave an operator's deliver transform behind
// on its way to another account. That does not count for the subjects of the import, whose originals cross anyway.
func (s *Source) leavesMask(m *Message, from, to, imported string) bool {
	if !m.isDirectedByUser() {
		return false
	}
	name, block, _ := storedIn(m)
	subjects := origin.Of(name, block)
	if name != nil {
		subjects = append(subjects, name)
	}
	leaves := slices.ContainsFunc(subjects, func(name []byte) bool {
		leftBehind := func(stage *pipeline.Stage) bool {
			tenant, _ := stage.Tenant()
			return tenant == "" && selects(stage, from, name) && !selects(stage, to, name)
		}
		return !subject.Matches(imported, name) && anyStage(s.pipeline, transform.OnDeliver, leftBehind)
	})
	if leaves {
		s.logKept(m)
	}
	return leaves
}

// logKept warns once per account, and then logs for debugging.
func (s *Source) logKept(m *Message) {
	s.dispatcher.drops.Count(drops.Masked, 1)
	logf := s.dispatcher.config.Log.Debugf
	warned := s.account.loggedKept.Swap(true)
	if !warned {
		logf = s.dispatcher.config.Log.Warnf
	}
	logf("A stored message was not passed to the stream, service or import on %.256q in account %q, because it "+
		"would miss its transforms there; to copy a stream, use a source", m.Subject, s.account.name)
}

// importedBlock returns the header block with which m becomes a request on a subject of the exporter. The pipeline must
// be active. A request to a protocol, such as JetStream's, keeps its header: it is no application's message.
func (s *Source) importedBlock(exporter *Account, m *Message, to []byte) []byte {
	switch {
	case m.StoredSubject != nil:
		return s.dispatcher.Delegate(exporter.name).MarkCopy(m.Header(), m.StoredSubject, to)
	case len(to) > 0 && to[0] != '$' && escapesByImport(s.pipeline, transform.OnDeliver, exporter.name, m.Subject, to):
		return origin.Add(m.Header(), m.Subject)
	}
	return m.Header()
}
