package index

// Checkpoints store subject IDs, so an index that is restored from them must keep those IDs.

// BeginRestore prepares an empty index for subject IDs up to maxID, and for the messages from first on. Those up to
// pagedTo are in extents.
func (x *Index) BeginRestore(maxID SubjectID, first, pagedTo uint64) {
	x.subjects.extend(maxID)
	x.rows.lowest = first
	x.rows.pagedTo = pagedTo
}

// Restore inserts a message above all others, under a subject ID that has no name yet.
func (x *Index) Restore(m Message) { x.link(m) }

// EndRestore asks for the name of each subject that has messages, and marks these names as saved.
func (x *Index) EndRestore(name func(SubjectID) []byte) {
	x.loader = nil
	x.subjects.restoreNames(name)
	if x.Len() == 0 {
		x.rows.lowest = 0
	}
}

// MaxSubjectID returns an upper bound of the subject IDs in use.
func (x *Index) MaxSubjectID() SubjectID { return x.subjects.maxID }

// NameBytes returns the total length of all subjects.
func (x *Index) NameBytes() int { return x.subjects.nameBytes }

// NameSaved reports whether a checkpoint has the current name of a subject ID. Freeing an ID clears the mark.
func (x *Index) NameSaved(id SubjectID) bool { return x.subjects.saved.has(id) }

// MarkNameSaved records that a checkpoint has the current name of a subject ID.
func (x *Index) MarkNameSaved(id SubjectID) {
	if s := x.subjects; !s.saved.has(id) {
		s.saved.add(id)
		s.numSaved++
	}
}

// AllNamesSaved reports whether NameSaved holds for every subject.
func (x *Index) AllNamesSaved() bool { return x.subjects.numSaved == x.NumSubjects() }

// ClearSavedNames marks all names as not saved.
func (x *Index) ClearSavedNames() { x.subjects.saved, x.subjects.numSaved = nil, 0 }
