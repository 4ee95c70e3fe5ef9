package interest

import "slices"

// SetImplied announces the subjects that the account wants without a subscription. find runs under the table's lock, so
// that the latest result prevails. It returns all those subjects, and the ones that need an entry server, both sorted.
func (l *Leafs) SetImplied(find func() (all, entry []string)) {
	if !l.Tracked() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	next, entry := find()
	if slices.Equal(next, l.implied) {
		return
	}
	for _, w := range l.watchers {
		w.changeEntryGroup(l.entry, entry)
	}
	for _, name := range next { // first, so that a subject that stays is never withdrawn
		l.addLocked(heldKey{subject: name}, 1)
	}
	for _, name := range l.implied {
		l.addLocked(heldKey{subject: name}, -1)
	}
	l.implied, l.entry = next, entry
}

// joinEntryGroup announces the entry group of a new connection, if it has one.
func (w *leafWatcher) joinEntryGroup(subjects []string) {
	if w.entryGroup == "" {
		return
	}
	w.EntrySubjectsKnown(subjects)
	w.announceEntryGroup(subjects, nil, 1)
}

// changeEntryGroup announces a change of the entry group's subjects.
func (w *leafWatcher) changeEntryGroup(before, after []string) {
	if w.entryGroup == "" || slices.Equal(before, after) {
		return
	}
	w.announceEntryGroup(after, before, 1)
	w.announceEntryGroup(before, after, 0)
	w.EntrySubjectsChanged(after)
}

// announceEntryGroup sets the watcher's count in its entry group for the subjects, except for those in a sorted list.
func (w *leafWatcher) announceEntryGroup(subjects, except []string, count int) {
	var changes []Entry
	for _, name := range subjects {
		if _, skip := slices.BinarySearch(except, name); !skip {
			changes = append(changes, Entry{Subject: name, Queue: w.entryGroup, Count: count})
		}
	}
	w.InterestChanged(changes)
}
