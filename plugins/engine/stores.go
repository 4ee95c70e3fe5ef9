package engine

import (
	"context"

	"github.com/trellismq/trellis/sdk/storage"
)

// Stores are the stores that streams may lie in.
type Stores interface {
	// Open begins a session of a store, with epoch and numbers of its own: what one does wrongly never stops another.
	Open(ctx context.Context, store string) (Session, error)
	// Names lists the stores that may hold streams.
	Names() []string
	// Place notes, durably, where a log lies, and its label. It is called before the log is created.
	Place(id storage.LogID, store, label string) error
	// Where tells what Place has noted, empty if that is unknown.
	Where(id storage.LogID) string
	// Placed visits all that Place has noted. A label that may not be told is its [Veil], or empty.
	Placed(visit func(id storage.LogID, store, label string))
	// Forget notes that a log is gone.
	Forget(id storage.LogID) error
}

// Session is a store as one stream has it.
type Session struct {
	storage.Store
	Opening     storage.Opening
	Description storage.Description
}
