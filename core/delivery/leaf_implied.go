package delivery

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
)

// A leaf node connection carries only the subjects that the other side has announced. So an account announces those
// that it may rename or forward, although they have no subscriber. Routes and gateways need no such interest: their
// messages have been renamed where they entered.

// userInfoSubject is answered only by the requester's own server.
const userInfoSubject = "$SYS.REQ.USER.INFO"

// impliedSubjects returns the sorted patterns that the account wants for its mappings, its publish transforms that may
// rename, its service imports and their responses. All but the responses need an entry server.
func (a *Account) impliedSubjects() (all, entry []string) {
	implied := append(a.Mappings().Sources(), a.dispatcher.transforms.Current().RenamedSubjects(a.name)...)
	for _, service := range a.imports.Load().services {
		if service.Local != userInfoSubject {
			implied = append(implied, service.Local)
		}
	}
	if a.responding.Load() {
		implied = append(implied, a.responseWildcard())
	}
	slices.Sort(implied)
	all = slices.Compact(implied)
	isResponse := func(name string) bool { return strings.HasPrefix(name, responsePrefix) }
	return all, slices.DeleteFunc(slices.Clone(all), isResponse)
}

// refreshImplied announces the changes of the account's implied subjects.
func (a *Account) refreshImplied() { a.leafs.SetImplied(a.impliedSubjects) }

// EntrySubjectsKnown implements [interest.LeafWatcher].
func (w *leafWatcher) EntrySubjectsKnown(subjects []string) {
	w.source.builder.entrySubjects = subjects
}

// EntrySubjectsChanged implements [interest.LeafWatcher]. The source relies on the change only after a round trip,
// because the hub has chosen no entry server for the messages that are already on their way.
func (w *leafWatcher) EntrySubjectsChanged(subjects []string) {
	w.AfterRoundTrip(func() {
		w.source.builder.entrySubjects = subjects
		w.source.from.account.interest.Invalidate()
	})
}

// findEntryServer records whether the hub chooses an entry server for the subject, if that may be renamed.
func (eb *entryBuilder) findEntryServer(e *matchEntry) {
	link := eb.from.leaf
	e.entryDenied = eb.from.isLeaf() && link.EntryGroup != "" && !link.Gate.MayJoin(e.subject, link.EntryGroup)
	mayRename := e.mapping != nil || e.stage != nil
	e.hasEntryServer = mayRename && slices.ContainsFunc(eb.entrySubjects, func(pattern string) bool {
		return subject.Matches(pattern, e.subject)
	})
}
