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
// rename, its service imports and their responses.
func (a *Account) impliedSubjects() []string {
	implied := append(a.Mappings().Sources(), a.dispatcher.transforms.Current().RenamedSubjects(a.name)...)
	for _, service := range a.imports.Load().services {
		if service.Local != userInfoSubject {
			implied = append(implied, service.Local)
		}
	}
	if a.local.responding.Load() {
		implied = append(implied, a.responseWildcard())
	}
	slices.Sort(implied)
	return slices.Compact(implied)
}

// refreshImplied announces the changes of the account's implied subjects.
func (a *Account) refreshImplied() {
	l := &a.leafs
	if !l.active.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	next := a.impliedSubjects()
	if slices.Equal(next, l.implied) {
		return
	}
	before, after := entrySubjects(l.implied), entrySubjects(next)
	for _, w := range l.watchers {
		w.changeEntryGroup(before, after)
	}
	for _, name := range next { // first, so that a subject that stays is never withdrawn
		l.addLocked(heldKey{interestKey: interestKey{subject: name}}, 1)
	}
	for _, name := range l.implied {
		l.addLocked(heldKey{interestKey: interestKey{subject: name}}, -1)
	}
	l.implied = next
}

// entrySubjects returns the implied subjects that need an entry server. Responses to service imports need none.
func entrySubjects(implied []string) []string {
	isResponse := func(name string) bool { return strings.HasPrefix(name, responsePrefix) }
	return slices.DeleteFunc(slices.Clone(implied), isResponse)
}

// joinEntryGroup announces the entry group of a new connection, if it has one.
func (w *leafWatcher) joinEntryGroup(implied []string) {
	if w.source.leaf.EntryGroup == "" {
		return
	}
	w.source.entrySubjects = entrySubjects(implied)
	w.announceEntryGroup(w.source.entrySubjects, nil, 1)
}

// changeEntryGroup announces a change of the entry group's subjects. The source relies on it only after a round trip,
// because the hub has chosen no entry server for the messages that are already on their way.
func (w *leafWatcher) changeEntryGroup(before, after []string) {
	s := w.source
	if s.leaf.EntryGroup == "" || slices.Equal(before, after) {
		return
	}
	w.announceEntryGroup(after, before, 1)
	w.announceEntryGroup(before, after, 0)
	w.AfterRoundTrip(func() {
		s.entrySubjects = after
		s.account.interest.Invalidate()
	})
}

// announceEntryGroup sets the watcher's count in its entry group for the subjects, except for those in a sorted list.
func (w *leafWatcher) announceEntryGroup(subjects, except []string, count int) {
	var changes []Interest
	for _, name := range subjects {
		if _, skip := slices.BinarySearch(except, name); !skip {
			changes = append(changes, Interest{Subject: name, Queue: w.source.leaf.EntryGroup, Count: count})
		}
	}
	w.InterestChanged(changes)
}

// findEntryServer records whether the hub chooses an entry server for the subject, if that may be renamed.
func (e *matchEntry) findEntryServer(s *Source) {
	mayRename := e.mapping != nil || e.stage != nil
	e.hasEntryServer = mayRename && slices.ContainsFunc(s.entrySubjects, func(pattern string) bool {
		return subject.Matches(pattern, e.subject)
	})
}
