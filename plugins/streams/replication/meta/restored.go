package meta

import (
	"github.com/trellismq/trellis/internal/base/setaside"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// RestoreNotes says which of this server's copies an operator has just restored from a backup. Their consumers take
// precedence over the recorded ones. The zero value has no notes.
type RestoreNotes struct{ Catalogue *store.Catalogue }

// Has reports whether a stream has a note.
func (n RestoreNotes) Has(id ID) bool {
	if n.Catalogue == nil {
		return false
	}
	_, noted := n.Catalogue.Where(setaside.RestoreNote(id))
	return noted
}

// IsRewound reports whether a stream has a note, and was not lost before its restore.
func (n RestoreNotes) IsRewound(id ID) bool {
	if n.Catalogue == nil {
		return false
	}
	kind, _ := n.Catalogue.Where(setaside.RestoreNote(id))
	return kind == setaside.RewoundStore
}

// Forget removes a stream's note.
func (n RestoreNotes) Forget(id ID) {
	if n.Has(id) {
		_ = n.Catalogue.Forget(setaside.RestoreNote(id)) // one that stays in the file expires after the next start
	}
}

// Restored returns Options.Restored.
func (c *Cluster) Restored() RestoreNotes { return c.restored }
